/**
 * Writes an A/B slot: a raw copy of the root image, and the kernel and initramfs in a filesystem that GRUB can read.
 */
import { withTemporaryMount } from "../../disks/with-mount.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { StepContext, StepExecutor, StepState } from "../../lib/core/step.ts";
import { ONE_MINUTE_MS, runOrFail } from "../../disks/tool.ts";
import type { InstallerWriteSlotStep } from "./model.ts";
import { GRUB_COMPATIBLE_EXT4_OPTIONS } from "../../boot/layout.ts";
import { listCopiedSlotFiles } from "../../boot/slot-files.ts";
import { ok } from "../../lib/core/result.ts";
import { filesHaveEqualContents, checkInstallStepByMounting } from "./block-tools.ts";

export const writeSlotExecutor: StepExecutor<InstallerWriteSlotStep> = {
  argv: (step) => [ddArgv(`${step.image.directory}/root.img`, step.rootPath), formatBootPartitionArgv(step)],
  check: checkSlot,
  run: writeSlot,
};

const ddArgv = (from: string, to: string): readonly string[] => [
  "dd",
  `if=${from}`,
  `of=${to}`,
  "bs=4M",
  "conv=notrunc,fsync",
  "status=none",
];

const formatBootPartitionArgv = ({ slot, bootUuid, bootPath }: InstallerWriteSlotStep): readonly string[] => [
  "mkfs.ext4",
  "-q",
  "-F",
  ...GRUB_COMPATIBLE_EXT4_OPTIONS,
  "-U",
  bootUuid,
  "-L",
  `corium-boot-${slot.toLowerCase()}`,
  bootPath,
];

async function checkSlot(step: InstallerWriteSlotStep, { host }: StepContext): Promise<Result<StepState, AppError>> {
  const { image, rootPath, bootPath, slotEnv } = step;
  const isRootWritten = await filesHaveEqualContents(host, `${image.directory}/root.img`, rootPath, image.rootBytes);
  if (!isRootWritten) return ok("todo");
  return checkInstallStepByMounting(host, bootPath, "ext4", async (mountPoint) => {
    for (const name of listCopiedSlotFiles(image)) {
      if (!(await filesHaveEqualContents(host, `${image.directory}/${name}`, `${mountPoint}/${name}`))) return false;
    }
    const env = await host.files.readText(`${mountPoint}/slot.env`);
    return env.ok && env.value === slotEnv;
  });
}

async function writeSlot(step: InstallerWriteSlotStep, { host, report }: StepContext): Promise<Result<void, AppError>> {
  const { slot, image, rootPath, bootPath } = step;
  report(`writing ${Math.ceil(image.rootBytes / 1024 ** 2)} MiB to slot ${slot}`);
  const written = await runOrFail(host, ddArgv(`${image.directory}/root.img`, rootPath), {
    timeoutMs: 60 * ONE_MINUTE_MS,
  });
  if (!written.ok) return written;
  const flushed = await runOrFail(host, ["blockdev", "--flushbufs", rootPath]);
  if (!flushed.ok) return flushed;
  report("writing kernel and initramfs");
  const formatted = await runOrFail(host, formatBootPartitionArgv(step), { timeoutMs: 10 * ONE_MINUTE_MS });
  if (!formatted.ok) return formatted;
  const populated = await withTemporaryMount(host, bootPath, "ext4", "rw", async (mountPoint) => {
    for (const name of listCopiedSlotFiles(image)) {
      const copied = await runOrFail(host, ["cp", `${image.directory}/${name}`, `${mountPoint}/${name}`], {
        timeoutMs: 10 * ONE_MINUTE_MS,
      });
      if (!copied.ok) return copied;
    }
    return host.files.write(`${mountPoint}/slot.env`, step.slotEnv, { mode: 0o644 });
  });
  if (populated.ok) report(`verifying slot ${slot}`);
  return populated;
}
