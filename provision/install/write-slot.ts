/**
 * Writes an A/B slot: a raw copy of the root image, and the kernel and initramfs in a filesystem that GRUB can read.
 */
import { withMount } from "../../disks/with-mount.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { StepContext, StepExecutor, StepState } from "../../lib/core/step.ts";
import { minuteMs, tool } from "../../disks/tool.ts";
import type { SlotStep } from "./model.ts";
import { GRUB_EXT4 } from "../../boot/layout.ts";
import { ok } from "../../lib/core/result.ts";
import { isEqual, whenMounted } from "./block-tools.ts";

export const slotExecutor: StepExecutor<SlotStep> = {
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

const formatBootPartitionArgv = ({ slot, bootUuid, bootPath }: SlotStep): readonly string[] => [
  "mkfs.ext4",
  "-q",
  "-F",
  ...GRUB_EXT4,
  "-U",
  bootUuid,
  "-L",
  `corium-boot-${slot.toLowerCase()}`,
  bootPath,
];

async function checkSlot(step: SlotStep, { host }: StepContext): Promise<Result<StepState, AppError>> {
  const { image, rootPath, bootPath, slotEnv } = step;
  const isRootWritten = await isEqual(host, `${image.directory}/root.img`, rootPath, image.rootBytes);
  if (!isRootWritten) return ok("todo");
  return whenMounted(host, bootPath, "ext4", async (mountPoint) => {
    for (const name of ["vmlinuz", "initrd"]) {
      if (!(await isEqual(host, `${image.directory}/${name}`, `${mountPoint}/${name}`))) return false;
    }
    const env = await host.files.readText(`${mountPoint}/slot.env`);
    return env.ok && env.value === slotEnv;
  });
}

async function writeSlot(step: SlotStep, { host, report }: StepContext): Promise<Result<void, AppError>> {
  const { slot, image, rootPath, bootPath } = step;
  report(`writing ${Math.ceil(image.rootBytes / 1024 ** 2)} MiB into slot ${slot}`);
  const written = await tool(host, ddArgv(`${image.directory}/root.img`, rootPath), { timeoutMs: 60 * minuteMs });
  if (!written.ok) return written;
  const flushed = await tool(host, ["blockdev", "--flushbufs", rootPath]);
  if (!flushed.ok) return flushed;
  report("writing kernel and initramfs");
  const formatted = await tool(host, formatBootPartitionArgv(step), { timeoutMs: 10 * minuteMs });
  if (!formatted.ok) return formatted;
  const populated = await withMount(host, bootPath, "ext4", "rw", async (mountPoint) => {
    for (const name of ["vmlinuz", "initrd"]) {
      const copied = await tool(host, ["cp", `${image.directory}/${name}`, `${mountPoint}/${name}`], {
        timeoutMs: 10 * minuteMs,
      });
      if (!copied.ok) return copied;
    }
    return host.files.write(`${mountPoint}/slot.env`, step.slotEnv, { mode: 0o644 });
  });
  if (populated.ok) report(`reading slot ${slot} back`);
  return populated;
}
