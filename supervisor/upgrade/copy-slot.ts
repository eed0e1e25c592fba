/**
 * Copies the running release to the other slot. That slot is marked bad before the first byte and gets its `slot.env`
 * after the last, so an interruption leaves a slot that is never booted.
 */
import { KERNEL_FILES } from "../../boot/slot-files.ts";
import { otherSlot } from "../../boot/bootenv.ts";
import { GRUB_COMPATIBLE_EXT4_OPTIONS } from "../../boot/layout.ts";
import { runBootStateRequest } from "../../boot/run-bootstate.ts";
import { ONE_MINUTE_MS, runOrFail } from "../../disks/tool.ts";
import { releaseTemporaryMount, withTemporaryMount } from "../../disks/with-mount.ts";
import { verifyRootPartition } from "../../lib/bundle/rauc.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { UpgradeDependencies } from "./model.ts";
import type { ReleaseInSlot } from "./records.ts";
import { findSlotDevices, readSlotEnvOfRelease, writeSlotEnv } from "./slots.ts";

const COPY_TIMEOUT = { timeoutMs: 60 * ONE_MINUTE_MS };
const BLOCK_BYTES = 4 * 1024 * 1024;

export async function copyRunningSlot(
  ports: UpgradeDependencies,
  { slot, release }: ReleaseInSlot,
  args: string,
): Promise<Result<void, AppError>> {
  const { host, boot } = ports;
  const env = await readSlotEnvOfRelease(ports, slot, release);
  if (!env.ok) return env;
  const slots = await findSlotDevices(ports);
  if (!slots.ok) return slots;
  const [source, target] = [slots.value[slot], slots.value[otherSlot(slot)]];
  const { hashOffsetBytes } = env.value;
  const image = { ...release, hashOffsetBytes };
  const marked = await runBootStateRequest(host, boot, { kind: "set-state", slot: otherSlot(slot), verdict: "bad" });
  if (!marked.ok) return marked;
  const bootCopied = await copyBootFiles(host, source.boot.path, target.boot.path);
  if (!bootCopied.ok) return bootCopied;
  // The hash tree follows the data and takes less than a hundredth of its size. The rest of the partition is unused.
  const count = Math.ceil((hashOffsetBytes * 1.01) / BLOCK_BYTES) + 1;
  const operands = [`if=${source.root.path}`, `of=${target.root.path}`, `bs=${BLOCK_BYTES}`, `count=${count}`];
  const argv = ["dd", ...operands, "iflag=fullblock", "conv=notrunc,fsync", "status=none"];
  const rootCopied = await runOrFail(host, argv, COPY_TIMEOUT);
  const verified = rootCopied.ok ? await verifyRootPartition(host, target.root.path, image) : rootCopied;
  return verified.ok ? writeSlotEnv(ports, target, image, args) : verified;
}

/** Creates a new filesystem, which also removes the old `slot.env`, and copies the kernel and the initramfs into it. */
async function copyBootFiles(host: Host, source: string, target: string): Promise<Result<unknown, AppError>> {
  const argv = ["mkfs.ext4", "-q", "-F", ...GRUB_COMPATIBLE_EXT4_OPTIONS, "-L", "corium-boot", target];
  const released = await releaseTemporaryMount(host, target);
  const formatted = released.ok ? await runOrFail(host, argv, COPY_TIMEOUT) : released;
  if (!formatted.ok) return formatted;
  return withTemporaryMount(host, source, "ext4", "ro", (from) =>
    withTemporaryMount(host, target, "ext4", "rw", (to) =>
      runOrFail(host, ["cp", "-t", to, ...KERNEL_FILES.map((name) => `${from}/${name}`)], COPY_TIMEOUT),
    ),
  );
}
