/** Entry point and composition root of `corium restore-volume`, which corium-volume-restore.service runs. */
import { formatError } from "../../lib/core/app-error.ts";
import type { CliCommandHandler } from "../../lib/core/command.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { createRealHost } from "../../lib/host/real.ts";
import { openS3Bucket } from "../../lib/host/s3.ts";
import { openState } from "../../state/open.ts";
import { tryReadBootFacts } from "../node/machine.ts";
import { runVolumeRestoreJob } from "./operation.ts";

export const restoreVolumeCommand: CliCommandHandler = async (argv, io) => {
  const reportError = (text: string, status: number): number => {
    io.err(`corium restore-volume: ${text}\n`);
    return status;
  };
  if (argv.length > 0) return reportError("usage: corium restore-volume", 2);
  const [host, paths] = [createRealHost(), nodePaths()];
  if ((await tryReadBootFacts(host, paths))?.mode !== "disk")
    return reportError("this machine is not an installed Corium node", 1);
  const opened = openState(paths);
  if (!opened.ok) return reportError(formatError(opened.error), 1);
  try {
    await runVolumeRestoreJob({ host, state: opened.value, paths, openBucket: openS3Bucket, signal: io.signal });
    return 0;
  } finally {
    opened.value.close();
  }
};
