/** Creates the filesystems on the state and data partitions. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { StepContext, StepExecutor, StepState } from "../../lib/core/step.ts";
import { ONE_MINUTE_MS, runOrFail } from "../../disks/tool.ts";
import type { SystemFilesystem, InstallerFilesystemsStep } from "./model.ts";
import { ok } from "../../lib/core/result.ts";
import { probeSignature } from "./block-tools.ts";

export const systemFilesystemsExecutor: StepExecutor<InstallerFilesystemsStep> = {
  argv: ({ filesystems }) => filesystems.map(mkfsArgv),
  check: checkFilesystems,
  run: createFilesystems,
};

const mkfsArgv = ({ path, uuid }: SystemFilesystem): readonly string[] => ["mkfs.ext4", "-q", "-F", "-U", uuid, path];

/** The label is set last, so a filesystem that has it is known to be complete. */
const isComplete = (signature: readonly string[], { uuid, label }: SystemFilesystem): boolean =>
  [`UUID=${uuid}`, `LABEL=${label}`, "TYPE=ext4"].every((line) => signature.includes(line));

async function checkFilesystems(
  { filesystems }: InstallerFilesystemsStep,
  { host }: StepContext,
): Promise<Result<StepState, AppError>> {
  for (const filesystem of filesystems) {
    if (!isComplete(await probeSignature(host, filesystem.path), filesystem)) return ok("todo");
  }
  return ok("done");
}

async function createFilesystems(
  { filesystems }: InstallerFilesystemsStep,
  { host }: StepContext,
): Promise<Result<void, AppError>> {
  for (const filesystem of filesystems) {
    const { path, label } = filesystem;
    const signature = await probeSignature(host, path);
    if (isComplete(signature, filesystem)) continue;
    // An earlier attempt may have encrypted the device. mkfs would leave the second copy of the LUKS header.
    const wipe = signature.includes("TYPE=crypto_LUKS") ? [["wipefs", "--all", path]] : [];
    for (const argv of [...wipe, mkfsArgv(filesystem), ["e2label", path, label], ["blockdev", "--flushbufs", path]]) {
      const result = await runOrFail(host, argv, { timeoutMs: 30 * ONE_MINUTE_MS });
      if (!result.ok) return result;
    }
  }
  return ok(undefined);
}
