/**
 * Entry point of `corium trial`, which supervises a release's single trial boot. If this program fails, its systemd
 * unit reboots the machine.
 */
import { parseOwnDocument } from "../node/document/own-document.ts";
import { createSystemdNotify } from "../../lib/host/notify.ts";
import { createRealHost } from "../../lib/host/real.ts";
import { listedK0sVersions } from "../../k0s/lock.ts";
import { formatError } from "../../lib/core/app-error.ts";
import type { CliCommandHandler } from "../../lib/core/command.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { version } from "../../lib/core/version.ts";
import { PERSISTENT_ETC_PATHS } from "../../render/parts.ts";
import { openState } from "../../state/open.ts";
import { tryReadBootFacts } from "../node/machine.ts";
import { waitForAbort } from "../node/aborted.ts";
import { updateBootloaderIfApiDisabled } from "./bootloader/service.ts";
import { trialFlagPath } from "./records.ts";
import { readBootEnv } from "./slots.ts";
import { runTrialBoot } from "./trial.ts";

const KEEPALIVE_INTERVAL_MS = 10_000;
/**
 * The message resets both timers: the unit's start timeout applies until it reports READY, and its watchdog afterwards.
 */
const KEEPALIVE = "WATCHDOG=1\nEXTEND_TIMEOUT_USEC=180000000";

export const trialBootCommand: CliCommandHandler = async (argv, io) => {
  const paths = nodePaths();
  const host = createRealHost({ keptEtc: { directory: paths.keptEtc, paths: PERSISTENT_ETC_PATHS } });
  const boot = await tryReadBootFacts(host, paths);
  if (argv.length > 0 || boot?.slot === undefined || io.env["NOTIFY_SOCKET"] === undefined) {
    io.err("usage: corium trial (started by systemd, in the first boot after `cctl upgrade`)\n");
    return 2;
  }
  const flag = trialFlagPath(paths.stateDir, boot.slot);
  const notify = createSystemdNotify(io.env["NOTIFY_SOCKET"]);
  const emit = (text: string): void => io.err(`corium trial: ${text}\n`);
  const openGate = (): void => notify("READY=1");
  setInterval(() => notify(KEEPALIVE), KEEPALIVE_INTERVAL_MS);
  const runTrial = async (): Promise<string | undefined> => {
    const state = openState(paths);
    if (!state.ok) return state.error.message;
    const parse = (text: string, nowMs: number) =>
      parseOwnDocument(state.value, text, { nowMs, k0sVersions: listedK0sVersions });
    const outcome = await runTrialBoot({ host, paths, state: state.value, version, parse, boot, openGate });
    if (outcome === "going-back") await waitForAbort(io.signal);
    else await updateBootloaderIfApiDisabled({ host, paths, state: state.value, version, boot, emit });
    return undefined;
  };
  // A manual reboot ends the trial immediately, without waiting for it to finish.
  const failure = await Promise.race([runTrial(), waitForAbort(io.signal)]).catch((thrown: unknown) => String(thrown));
  if (typeof failure === "string") {
    emit(failure);
    const env = await readBootEnv({ host, boot });
    // Fail, and so reboot, only if that boots the other slot. Otherwise the machine would reboot in a loop.
    if (!env.ok || env.value.good !== boot.slot) {
      const written = await host.files.write(flag, `its program failed: ${failure}`, { mode: 0o600 });
      if (!written.ok) emit(formatError(written.error));
      return 1;
    }
  }
  if (!io.signal.aborted) openGate();
  return 0;
};
