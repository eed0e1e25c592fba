/** Creates the filesystems on the state and data partitions. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { StepContext, StepExecutor, StepState } from "../../lib/core/step.ts";
import { ONE_MINUTE_MS, runOrFail } from "../../disks/tool.ts";
import type { SystemFilesystem, InstallerFilesystemsStep } from "./model.ts";
import { ok } from "../../lib/core/result.ts";

export const systemFilesystemsExecutor: StepExecutor<InstallerFilesystemsStep> = {
  argv: ({ filesystems }) => filesystems.map(mkfsArgv),
  check: checkFilesystems,
  run: createFilesystems,
};

const mkfsArgv = ({ path, uuid }: SystemFilesystem): readonly string[] => ["mkfs.ext4", "-q", "-F", "-U", uuid, path];

/** The label is set last, so a filesystem that has it is known to be complete. */
async function hasFilesystem(host: Host, { path, uuid, label }: SystemFilesystem): Promise<boolean> {
  const probe = await host.exec({ argv: ["blkid", "-p", "-o", "export", path], timeoutMs: ONE_MINUTE_MS });
  const lines = probe.stdout.split("\n");
  return [`UUID=${uuid}`, `LABEL=${label}`, "TYPE=ext4"].every((line) => lines.includes(line));
}

async function checkFilesystems(
  { filesystems }: InstallerFilesystemsStep,
  { host }: StepContext,
): Promise<Result<StepState, AppError>> {
  for (const filesystem of filesystems) {
    if (!(await hasFilesystem(host, filesystem))) return ok("todo");
  }
  return ok("done");
}

async function createFilesystems(
  { filesystems }: InstallerFilesystemsStep,
  { host }: StepContext,
): Promise<Result<void, AppError>> {
  for (const filesystem of filesystems) {
    if (await hasFilesystem(host, filesystem)) continue;
    const { path, label } = filesystem;
    for (const argv of [mkfsArgv(filesystem), ["e2label", path, label], ["blockdev", "--flushbufs", path]]) {
      const result = await runOrFail(host, argv, { timeoutMs: 30 * ONE_MINUTE_MS });
      if (!result.ok) return result;
    }
  }
  return ok(undefined);
}
