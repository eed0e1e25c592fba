/**
 * Entry point of `corium install [--dry-run [--config FILE]]`. It runs `corium bootstrap` on a live system and refuses
 * to run anywhere else.
 */
import type { CliCommandHandler } from "../../lib/core/command.ts";
import { createRealHost } from "../../lib/host/real.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { bootstrapCommand, readBootFacts } from "./bootstrap.main.ts";

export const installCommand: CliCommandHandler = async (argv, io) => {
  const at = argv.indexOf("--run-dir");
  const boot = await readBootFacts(createRealHost(), nodePaths(undefined, at === -1 ? undefined : argv[at + 1]));
  if (boot.mode !== "live") {
    io.err("corium: installation requires a live system; boot this machine from the ISO or by PXE\n");
    return 1;
  }
  return bootstrapCommand(argv, io);
};
