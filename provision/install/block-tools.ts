/** Commands that the installer runs on block devices. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { StepState } from "../../lib/core/step.ts";
import { ok } from "../../lib/core/result.ts";
import { ONE_MINUTE_MS, runOrFail } from "../../disks/tool.ts";
import { withTemporaryMount } from "../../disks/with-mount.ts";

/** FAT does not store execute bits, and the kernel refuses a chmod that would clear them. */
export const vfatFileMode = 0o755;

/** `iflag=fullblock` is needed because a read from a pipe may return less than a block. */
export const ddFromStdinArgv = (to: string): readonly string[] => [
  "dd",
  `of=${to}`,
  "bs=64K",
  "iflag=fullblock",
  "conv=notrunc,fsync",
  "status=none",
];

export const partitionPathByUuid = (partUuid: string): string => `/dev/disk/by-partuuid/${partUuid}`;

export async function filesHaveEqualContents(host: Host, a: string, b: string, bytes?: number): Promise<boolean> {
  const limit = bytes === undefined ? [] : [`--bytes=${bytes}`];
  return (await host.exec({ argv: ["cmp", "--silent", ...limit, a, b], timeoutMs: 30 * ONE_MINUTE_MS })).exitCode === 0;
}

export async function containsBytesAt(host: Host, path: string, offset: number, bytes: Uint8Array): Promise<boolean> {
  const skip = offset === 0 ? [] : [`--ignore-initial=0:${offset}`];
  const argv = ["cmp", "--silent", ...skip, `--bytes=${bytes.length}`, "-", path];
  return (await host.exec({ argv, stdin: bytes })).exitCode === 0;
}

/** Returns blkid's `KEY=value` lines for what a device contains, and none if it is blank. */
export async function probeSignature(host: Host, path: string): Promise<readonly string[]> {
  const probe = await host.exec({ argv: ["blkid", "-p", "-o", "export", path], timeoutMs: ONE_MINUTE_MS });
  return probe.stdout.split("\n");
}

/** Mounts a filesystem read-only to check whether a step is done. If it cannot be mounted, the step is not done. */
export async function checkInstallStepByMounting(
  host: Host,
  device: string,
  type: "ext4" | "vfat",
  isComplete: (root: string) => Promise<boolean>,
): Promise<Result<StepState, AppError>> {
  const result = await withTemporaryMount(host, device, type, "ro", async (root) => ok(await isComplete(root)));
  return ok(result.ok && result.value ? "done" : "todo");
}

/** Waits longer than udev's three-minute limit for one event, so that a slow machine does not fail the installation. */
function waitForUdev(host: Host): Promise<Result<void, AppError>> {
  return runOrFail(host, ["udevadm", "settle", "--timeout=200"], { timeoutMs: 4 * ONE_MINUTE_MS });
}

/** Flushes a device and waits for udev, because the by-partuuid links exist only after udev has seen the new table. */
export async function flushAndSettleDevice(host: Host, path: string): Promise<Result<void, AppError>> {
  const flushed = await runOrFail(host, ["blockdev", "--flushbufs", path], { timeoutMs: 4 * ONE_MINUTE_MS });
  return flushed.ok ? waitForUdev(host) : flushed;
}

/**
 * Waits for the symlinks of an array that mdadm has just started, and flushes it. mdadm itself waits only a few seconds
 * for udev, and then succeeds without them.
 */
export async function settleStartedArray(host: Host, name: string): Promise<Result<void, AppError>> {
  const settled = await waitForUdev(host);
  return settled.ok ? flushAndSettleDevice(host, `/dev/md/${name}`) : settled;
}
