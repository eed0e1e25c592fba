/** Reports the progress of a node that is not in service yet, as its console shows it. */
import type { NodeAnswer } from "../../api/wire.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { BootstrapControl } from "../node/bootstrap-control.ts";
import type { BootstrapStatus } from "../node/bootstrap-status.ts";
import { readMacAddresses } from "./identity.ts";

interface SetupStatusSources {
  readonly host: Host;
  readonly bootstrap: BootstrapControl;
  readonly boot?: { readonly mode: string } | undefined;
}

export async function readSetupStatus(
  { host, bootstrap, boot }: SetupStatusSources,
  state: BootstrapStatus["state"],
  k0sVersion: string | undefined,
): Promise<NonNullable<NodeAnswer["setup"]>> {
  const { message, details, step, error } = (await bootstrap.read()) ?? {};
  const activity = message ?? step?.title;
  return {
    isLive: boot?.mode === "live",
    state,
    ...(activity === undefined ? {} : { message: activity }),
    ...(details === undefined ? {} : { details }),
    ...(error === undefined ? {} : { error }),
    macAddresses: await readMacAddresses(host),
    ...(k0sVersion === undefined ? {} : { k0sVersion }),
  };
}
