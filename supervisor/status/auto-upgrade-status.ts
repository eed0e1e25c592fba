import type { Document } from "../../config/document.ts";
import { getAutoUpgradeAction } from "../../config/auto-upgrade-action.ts";
import type { AutomaticAnswer } from "../../api/auto-upgrade.ts";
import type { UpgradeAnswer } from "../../api/upgrade.ts";
import type { BootFacts } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { buildAutoUpgradeStatus } from "../upgrade/auto/report.ts";
import { readBootedRelease } from "../upgrade/slots.ts";

/**
 * Reports the status of automatic upgrades, or undefined if no upgrade timer runs. During a trial boot, the choice of
 * release is still based on the release that the node would roll back to.
 */
export async function readAutoUpgradeStatus(
  { host, state, boot }: { readonly host: Host; readonly state: NodeStateStore; readonly boot?: BootFacts },
  document: Document | undefined,
  upgrade: UpgradeAnswer | undefined,
): Promise<AutomaticAnswer | undefined> {
  if (document === undefined || getAutoUpgradeAction(document.upgrades) === undefined) return undefined;
  if (state.baseline.get() === undefined) return undefined;
  const booted = boot && (await readBootedRelease({ host, boot }));
  const standing =
    booted?.ok === true && upgrade !== undefined
      ? { running: { ...booted.value.release, ...upgrade.running }, failed: upgrade.failed }
      : undefined;
  return buildAutoUpgradeStatus(state, document, { standing, nowMs: host.clock.nowMs() });
}
