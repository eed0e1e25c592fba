/** Entry point and composition root of `corium backup`, which corium-backup.timer starts. */
import { createRealHost } from "../../lib/host/real.ts";
import { openS3Bucket } from "../../lib/host/s3.ts";
import { formatError } from "../../lib/core/app-error.ts";
import type { CliCommandHandler } from "../../lib/core/command.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { version } from "../../lib/core/version.ts";
import { openState } from "../../state/open.ts";
import { tryReadBootFacts } from "../node/machine.ts";
import { runScheduledBackup } from "./operation.ts";

export const backupCommand: CliCommandHandler = async (argv, io) => {
  const reportError = (text: string, status: number): number => {
    io.err(`corium backup: ${text}\n`);
    return status;
  };
  if (argv.length > 0) return reportError("usage: corium backup", 2);
  const [host, paths] = [createRealHost(), nodePaths()];
  if ((await tryReadBootFacts(host, paths))?.mode !== "disk")
    return reportError("this machine is not an installed Corium node", 1);
  const opened = openState(paths);
  if (!opened.ok) return reportError(formatError(opened.error), 1);
  try {
    const result = await runScheduledBackup(
      { host, state: opened.value, paths, version, openBucket: openS3Bucket },
      io.signal,
    );
    return result.ok ? 0 : reportError(formatError(result.error), 1);
  } finally {
    opened.value.close();
  }
};
