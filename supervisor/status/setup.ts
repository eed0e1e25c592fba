/** Reports the progress of a node that is not in service yet, as its console shows it. */
import type { NodeAnswer } from "../../api/wire.ts";
import type { Host } from "../../lib/core/ports.ts";
import { BOOTSTRAP_UNIT, type BootstrapControl } from "../node/lifecycle/bootstrap-control.ts";
import type { BootstrapStatus } from "../node/lifecycle/bootstrap-status.ts";
import { readMacAddresses } from "./identity.ts";

interface SetupStatusSources {
  readonly host: Host;
  readonly bootstrap: BootstrapControl;
  readonly boot?: { readonly mode: string } | undefined;
}

/** systemd restarts a bootstrap that a signal has killed, so its unit never fails. */
const CRASH_LOOP_RESTARTS = 3;
const CRASH_LINES = ["bootstrap exited without reporting a result; see `cctl logs NODE --unit corium-bootstrap`"];

async function hasBootstrapCrashed({ systemd }: Host): Promise<boolean> {
  const unit = await systemd.status(BOOTSTRAP_UNIT);
  if (!unit.ok || unit.value.hasJob === true) return false;
  const { activeState, subState, restarts } = unit.value;
  return activeState === "failed" || (subState === "auto-restart" && restarts >= CRASH_LOOP_RESTARTS);
}

export async function readSetupStatus(
  { host, bootstrap, boot }: SetupStatusSources,
  reportedState: BootstrapStatus["state"],
  k0sVersion: string | undefined,
): Promise<NonNullable<NodeAnswer["setup"]>> {
  const status = await bootstrap.read();
  const state = status === undefined && (await hasBootstrapCrashed(host)) ? "failed" : reportedState;
  const {
    message,
    details,
    step,
    conflicts,
    errorCode,
    error = state === "failed" ? CRASH_LINES : undefined,
  } = status ?? {};
  const activity = message ?? step?.title;
  return {
    isLive: boot?.mode === "live",
    state,
    ...(activity === undefined ? {} : { message: activity }),
    ...(details === undefined ? {} : { details }),
    ...(error === undefined ? {} : { error }),
    ...(errorCode === undefined ? {} : { errorCode }),
    ...(state === "failed" && conflicts && { conflicts }),
    macAddresses: await readMacAddresses(host),
    ...(k0sVersion === undefined ? {} : { k0sVersion }),
    readsEncryptedSecrets: true,
  };
}
