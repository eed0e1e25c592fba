import type { Document } from "../../config/document.ts";
import { getAutoUpgradeAction } from "../../config/auto-upgrade-action.ts";
import type { AutomaticAnswer } from "../../api/auto-upgrade.ts";
import type { UpgradeAnswer } from "../../api/upgrade.ts";
import type { BootFacts } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { queryNextUpgradeRun } from "../../provision/machine/next-run.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { buildAutoUpgradeStatus } from "../upgrade/auto/report.ts";
import { readBootedRelease } from "../upgrade/slots.ts";

const NEXT_RUN_CACHE_MS = 10 * 60_000;

/** Returns a function that reads the upgrade timer's next run. The status is polled often, so the time is cached. */
function createNextUpgradeRunReader(host: Host): (schedule: string) => Promise<string | undefined> {
  let cached: { readonly schedule: string; readonly at: string; readonly readAtMs: number } | undefined;
  return async (schedule) => {
    const nowMs = host.clock.nowMs();
    const isFresh = cached?.schedule === schedule && Math.abs(nowMs - cached.readAtMs) < NEXT_RUN_CACHE_MS;
    if (cached !== undefined && isFresh && nowMs < Date.parse(cached.at)) return cached.at;
    const at = await queryNextUpgradeRun(host);
    cached = at === undefined ? undefined : { schedule, at, readAtMs: nowMs };
    return at;
  };
}

/**
 * Returns a function that reports the status of automatic upgrades, or undefined if no upgrade timer runs. During a trial
 * boot, the choice of release is still based on the release that the node would roll back to.
 */
export function createAutoUpgradeStatusReader({
  host,
  state,
  boot,
}: {
  readonly host: Host;
  readonly state: NodeStateStore;
  readonly boot?: BootFacts;
}): (document: Document | undefined, upgrade: UpgradeAnswer | undefined) => Promise<AutomaticAnswer | undefined> {
  const readNextRun = createNextUpgradeRunReader(host);
  return async (document, upgrade) => {
    if (document === undefined || getAutoUpgradeAction(document.upgrades) === undefined) return undefined;
    if (state.baseline.get() === undefined) return undefined;
    const booted = boot && (await readBootedRelease({ host, boot }));
    const standing =
      booted?.ok === true && upgrade !== undefined
        ? { running: { ...booted.value.release, ...upgrade.running }, failed: upgrade.failed }
        : undefined;
    const status = buildAutoUpgradeStatus(state, document, { standing, nowMs: host.clock.nowMs() });
    const { schedule } = document.upgrades;
    const nextRunAt = await readNextRun(schedule);
    return status && { ...status, schedule, ...(nextRunAt && { nextRunAt }) };
  };
}
