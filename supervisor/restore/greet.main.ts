/**
 * Entry point and composition root of `corium greet`. Before k0s starts, a controller asks its peers whether the
 * cluster was restored elsewhere.
 */
import { createRealHost } from "../../lib/host/real.ts";
import { formatError } from "../../lib/core/app-error.ts";
import type { CliCommandHandler } from "../../lib/core/command.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { openState } from "../../state/open.ts";
import { fenceSelfIfClusterWasRestored } from "./peer-check.ts";

export const checkPeersForRestoreCommand: CliCommandHandler = async (argv, io) => {
  if (argv.length > 0) {
    io.err("usage: corium greet\n");
    return 2;
  }
  const paths = nodePaths();
  const opened = openState(paths);
  if (!opened.ok) {
    io.err(`corium greet: ${formatError(opened.error)}\n`);
    return 1;
  }
  await fenceSelfIfClusterWasRestored({ host: createRealHost(), paths, state: opened.value }).finally(() =>
    opened.value.close(),
  );
  return 0;
};
