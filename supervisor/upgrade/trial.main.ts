/** `corium trial`: the one boot of a release on trial. When this program fails, its unit restarts the machine. */
import { parseDocument } from "../../config/load.ts";
import { realNotify } from "../../lib/host/notify.ts";
import { realHost } from "../../lib/host/real.ts";
import { listedK0sVersions } from "../../k0s/lock.ts";
import { formatError } from "../../lib/core/app-error.ts";
import type { Command } from "../../lib/core/command.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { version } from "../../lib/core/version.ts";
import { KEPT_ETC } from "../../provision/parts/table.ts";
import { openState } from "../../state/open.ts";
import { readBootFacts } from "../node/machine.ts";
import { aborted } from "../node/aborted.ts";
import { trialFlag } from "./records.ts";
import { readBootEnv } from "./slots.ts";
import { carryOutTrial } from "./trial.ts";

const ALIVE_EVERY_MS = 10_000;
/** Until it says READY the unit has a time to start in, afterwards a watchdog. */
const ALIVE = "WATCHDOG=1\nEXTEND_TIMEOUT_USEC=180000000";

export const trialCommand: Command = async (argv, io) => {
  const paths = nodePaths();
  const host = realHost({ keptEtc: { folder: paths.keptEtc, paths: KEPT_ETC } });
  const boot = await readBootFacts(host, paths);
  if (argv.length > 0 || boot?.slot === undefined || io.env["NOTIFY_SOCKET"] === undefined) {
    io.err("usage: corium trial (started by systemd, in the first boot after `cctl upgrade`)\n");
    return 2;
  }
  const flag = trialFlag(paths.stateDir, boot.slot);
  const notify = realNotify(io.env["NOTIFY_SOCKET"]);
  const openGate = (): void => notify("READY=1");
  setInterval(() => notify(ALIVE), ALIVE_EVERY_MS);
  const tryOut = async (): Promise<string | undefined> => {
    const state = openState(paths);
    if (!state.ok) return state.error.message;
    const parse = (text: string, nowMs: number) => parseDocument(text, { nowMs, k0sVersions: listedK0sVersions });
    const end = await carryOutTrial({ host, paths, state: state.value, version, parse, boot, openGate });
    if (end === "going-back") await aborted(io.signal);
    return undefined;
  };
  // Somebody who restarts the machine ends the trial, and is not waited for.
  const failure = await Promise.race([tryOut(), aborted(io.signal)]).catch((thrown: unknown) => String(thrown));
  if (typeof failure === "string") {
    io.err(`corium trial: ${failure}\n`);
    const env = await readBootEnv({ host, boot });
    // A restart helps only where it leads to the other slot: else it would be one after another.
    if (!env.ok || env.value.good !== boot.slot) {
      const noted = await host.files.write(flag, `its program failed: ${failure}`, { mode: 0o600 });
      if (!noted.ok) io.err(`corium trial: ${formatError(noted.error)}\n`);
      return 1;
    }
  }
  if (!io.signal.aborted) openGate();
  return 0;
};
