/** Programs on block devices. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { StepState } from "../../lib/core/step.ts";
import { ok } from "../../lib/core/result.ts";
import { minuteMs, tool } from "../../disks/tool.ts";
import { withMount } from "../../disks/with-mount.ts";

/** FAT knows no x bits; the kernel refuses a chmod that would take them away. */
export const vfatMode = 0o755;

/** iflag=fullblock: a pipe gives less than a block at a time. */
export const ddStdinArgv = (to: string): readonly string[] => [
  "dd",
  `of=${to}`,
  "bs=64K",
  "iflag=fullblock",
  "conv=notrunc,fsync",
  "status=none",
];

export const partitionPath = (partUuid: string): string => `/dev/disk/by-partuuid/${partUuid}`;

export async function isEqual(host: Host, a: string, b: string, bytes?: number): Promise<boolean> {
  const limit = bytes === undefined ? [] : [`--bytes=${bytes}`];
  return (await host.exec({ argv: ["cmp", "--silent", ...limit, a, b], timeoutMs: 30 * minuteMs })).exitCode === 0;
}

/** For checks: what can't be mounted is not done. */
export async function whenMounted(
  host: Host,
  device: string,
  type: "ext4" | "vfat",
  look: (root: string) => Promise<boolean>,
): Promise<Result<StepState, AppError>> {
  const seen = await withMount(host, device, type, "ro", async (root) => ok(await look(root)));
  return ok(seen.ok && seen.value ? "done" : "todo");
}

/** The links by PARTUUID are there only when udev has seen the new table. */
export async function settle(host: Host, path: string): Promise<Result<void, AppError>> {
  for (const argv of [
    ["blockdev", "--flushbufs", path],
    // Longer than the three minutes that udev gives one event: a slow machine is no failed installation.
    ["udevadm", "settle", "--timeout=200"],
  ]) {
    const done = await tool(host, argv, { timeoutMs: 4 * minuteMs });
    if (!done.ok) return done;
  }
  return ok(undefined);
}
