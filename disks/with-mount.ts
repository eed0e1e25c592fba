/** The parent directory of temporary mounts. */
import type { AppError } from "../lib/core/app-error.ts";
import type { ExecResult, Host } from "../lib/core/ports.ts";
import type { Result } from "../lib/core/result.ts";
import { pollUntil } from "../lib/wait/poll.ts";
import { ONE_MINUTE_MS, checkExitStatus, runOrFail, isDeviceBusyFailure } from "./tool.ts";

export const temporaryMountDirectory = "/run/corium/install";

/**
 * Mounts a device, runs `work` and unmounts the device whether or not `work` succeeds. A mount left by an earlier
 * attempt is removed first.
 */
export async function withTemporaryMount<T>(
  host: Host,
  device: string,
  type: "ext4" | "vfat",
  access: "ro" | "rw",
  work: (root: string) => Promise<Result<T, AppError>>,
): Promise<Result<T, AppError>> {
  const root = `${temporaryMountDirectory}/${device.slice(device.lastIndexOf("/") + 1)}`;
  const created = await runOrFail(host, ["mkdir", "-p", root]);
  if (!created.ok) return created;
  await host.exec({ argv: ["umount", "--quiet", root] });
  const mounted = await runOrFail(host, ["mount", "-t", type, "-o", access, device, root]);
  if (!mounted.ok) return mounted;
  const outcome = await work(root);
  const unmounted = checkExitStatus(await unmountWithRetry(host, root, 10 * ONE_MINUTE_MS));
  if (!outcome.ok) return outcome;
  if (!unmounted.ok) return unmounted;
  const flushed = await runOrFail(host, ["blockdev", "--flushbufs", device]);
  return flushed.ok ? outcome : flushed;
}

/**
 * Unmounts a filesystem and retries while it is busy. A program that just exited may still have a file open, and a disk
 * usage query briefly holds every filesystem.
 */
export function unmountWithRetry(
  host: Pick<Host, "exec" | "clock">,
  point: string,
  timeoutMs: number,
  retry = { maxAttempts: 15, intervalMs: 1_000 },
): Promise<ExecResult> {
  const unmount = () => host.exec({ argv: ["umount", point], timeoutMs });
  return pollUntil(host.clock, retry, unmount, (result) => !isDeviceBusyFailure(result));
}
