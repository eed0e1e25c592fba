/** Makes the isolation of a rehearsal a precondition of k0s. */
import { SYSTEMD_UNIT_DIRECTORY } from "../../../k0s/paths.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { runNft } from "../../../provision/firewall/load.ts";
import { runInSequence } from "./run-in-sequence.ts";
import type { DatastoreSwapDependencies } from "./swap.ts";

/**
 * k0s's unit loads the rules at every start, and fails if it cannot. The drop-in is in /etc rather than in the image, so
 * that it also binds an older release in the other slot. A reset removes both files.
 */
export async function isolateRehearsal(
  { host, paths }: DatastoreSwapDependencies,
  rules: string,
): Promise<Result<void, AppError>> {
  const rulesPath = `${paths.stateDir}/state/rehearsal.nft`;
  const dropIn = `# Written by corium. This node is a rehearsal of a restore.\n[Service]\nExecStartPre=/usr/sbin/nft -f ${rulesPath}\n`;
  const directory = `${SYSTEMD_UNIT_DIRECTORY}/k0scontroller.service.d`;
  const written = await runInSequence([
    () => host.files.write(rulesPath, rules, { mode: 0o600 }),
    () => host.files.mkdir(directory, { mode: 0o755 }),
    () => host.files.write(`${directory}/40-rehearsal.conf`, dropIn, { mode: 0o644 }),
    () => host.systemd.daemonReload(),
  ]);
  // The rules are only checked here, because they would block the download of the volumes.
  const checked = written.ok ? await runNft(host, "isolate the rehearsal", ["--check", "-f", rulesPath]) : written;
  return checked.ok ? ok(undefined) : checked;
}
