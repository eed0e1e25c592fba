/**
 * Entry point of `corium reset`, which executes or resumes a requested reset. It does nothing if no reset was
 * requested.
 */
import { readDiskInventory } from "../../disks/read-inventory.ts";
import { createRealHost } from "../../lib/host/real.ts";
import type { CliCommandHandler } from "../../lib/core/command.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { version } from "../../lib/core/version.ts";
import { openDatabaseForReset } from "../../state/erase.ts";
import { tryReadBootFacts } from "../node/machine.ts";
import { executeReset } from "./reset.ts";
import { PERSISTENT_ETC_PATHS } from "../../render/parts.ts";

export const resetCommand: CliCommandHandler = async (argv, io) => {
  if (argv.length > 0) {
    io.err("usage: corium reset (request a reset with `cctl reset` or from the rescue menu)\n");
    return 2;
  }
  const paths = nodePaths();
  const baseHost = createRealHost();
  const boot = (await tryReadBootFacts(baseHost, paths)) ?? { mode: "disk" as const };
  if (boot.mode === "live") {
    io.err("corium: a live system has no persistent state to reset\n");
    return 1;
  }
  const host = createRealHost({ keptEtc: { directory: paths.keptEtc, paths: PERSISTENT_ETC_PATHS } });
  return executeReset({
    host,
    paths,
    version,
    readInventory: () => readDiskInventory(host, boot),
    openErasable: () => openDatabaseForReset(paths),
    ...(boot.encryption !== undefined && { systemVolumes: boot.encryption.devices }),
    emit: (line) => io.err(`corium reset: ${line}\n`),
    signal: io.signal,
  });
};
