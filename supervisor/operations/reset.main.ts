/**
 * Entry point of `corium reset`, which executes or resumes a requested reset. It does nothing if no reset was
 * requested.
 */
import { readInventory } from "../../disks/read-inventory.ts";
import { realHost } from "../../lib/host/real.ts";
import type { Command } from "../../lib/core/command.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { version } from "../../lib/core/version.ts";
import { openErasable } from "../../state/erase.ts";
import { readBootFacts } from "../node/machine.ts";
import { carryOutReset } from "./reset.ts";
import { KEPT_ETC } from "../../provision/parts/table.ts";

export const resetCommand: Command = async (argv, io) => {
  if (argv.length > 0) {
    io.err("usage: corium reset (asked for with `cctl reset`, or at the rescue menu)\n");
    return 2;
  }
  const paths = nodePaths();
  const baseHost = realHost();
  const boot = (await readBootFacts(baseHost, paths)) ?? { mode: "disk" as const };
  if (boot.mode === "live") {
    io.err("corium: a live system keeps nothing that could be reset\n");
    return 1;
  }
  const host = realHost({ keptEtc: { folder: paths.keptEtc, paths: KEPT_ETC } });
  return carryOutReset({
    host,
    paths,
    version,
    readInventory: () => readInventory(host, boot),
    openErasable: () => openErasable(paths),
    say: (line) => io.err(`corium reset: ${line}\n`),
    signal: io.signal,
  });
};
