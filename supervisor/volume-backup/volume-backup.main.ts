/** Entry point and composition root of `corium backup-volumes`, which runs in corium-volume-backup.service. */
import { formatError } from "../../lib/core/app-error.ts";
import type { CliCommandHandler } from "../../lib/core/command.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { createRealHost } from "../../lib/host/real.ts";
import { openS3Bucket } from "../../lib/host/s3.ts";
import { openState } from "../../state/open.ts";
import { takeVolumeTask } from "../backup/volume-requests.ts";
import { tryReadBootFacts } from "../node/machine.ts";
import { runVolumeTask } from "./run-task.ts";

export const volumeBackupCommand: CliCommandHandler = async (argv, io) => {
  const report = (text: string, status: number): number => {
    io.err(`corium backup-volumes: ${text}\n`);
    return status;
  };
  if (argv.length > 0) return report("usage: corium backup-volumes", 2);
  const [host, paths] = [createRealHost(), nodePaths()];
  if ((await tryReadBootFacts(host, paths))?.mode !== "disk")
    return report("this machine is not an installed Corium node", 1);
  const opened = openState(paths);
  if (!opened.ok) return report(formatError(opened.error), 1);
  const ports = { host, state: opened.value, paths, openBucket: openS3Bucket, signal: io.signal };
  let status: number | undefined;
  try {
    while (!io.signal.aborted) {
      const request = await takeVolumeTask(host);
      if (!request.ok) return report(formatError(request.error), 1);
      if (request.value === undefined) break;
      const result = await runVolumeTask(ports, request.value);
      if (result.ok) status = report(result.value, 0);
      else status = report(formatError(result.error), result.error.code === "stopped" ? 0 : 1);
    }
    return status ?? report("nothing was requested; run `cctl volume backup NODE`", 0);
  } finally {
    opened.value.close();
  }
};
