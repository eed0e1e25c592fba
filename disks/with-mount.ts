/** Mounts a filesystem for the duration of one task. */
import type { AppError } from "../lib/core/app-error.ts";
import type { ExecResult, Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";
import { pollUntil } from "../lib/wait/poll.ts";
import { ONE_MINUTE_MS, checkExitStatus, runOrFail, isDeviceBusyFailure } from "./tool.ts";
import { arrayMappingPath, mapIfArray, removeArrayMapping } from "../lib/block/array-mapping.ts";

export const temporaryMountDirectory = "/run/corium/install";
/** The name of a document's array cannot contain a dot. */
const TEMPORARY_MAPPING_PREFIX = "temporary.";

const baseName = (device: string): string => device.slice(device.lastIndexOf("/") + 1);

/**
 * Mounts a device, runs `work` and unmounts the device whether or not `work` succeeds. A mount left by an earlier
 * attempt is removed first.
 */
export async function withTemporaryMount<T>(
  host: Host,
  device: string,
  type: "ext4" | "vfat" | "squashfs",
  access: "ro" | "rw",
  work: (root: string) => Promise<Result<T, AppError>>,
): Promise<Result<T, AppError>> {
  const root = `${temporaryMountDirectory}/${baseName(device)}`;
  const created = await runOrFail(host, ["mkdir", "-p", root]);
  if (!created.ok) return created;
  const released = await releaseTemporaryMount(host, device);
  if (!released.ok) return released;
  const source =
    access === "rw" ? await mapIfArray(host, device, TEMPORARY_MAPPING_PREFIX + baseName(device)) : ok(device);
  if (!source.ok) return source;
  const mounted = await runOrFail(host, ["mount", "-t", type, "-o", access, source.value, root]);
  const outcome = mounted.ok ? await work(root) : mounted;
  const unmounted = mounted.ok ? checkExitStatus(await unmountWithRetry(host, root, 10 * ONE_MINUTE_MS)) : mounted;
  const unmapped = source.value === device ? ok(undefined) : await removeArrayMapping(host, source.value);
  if (!outcome.ok) return outcome;
  if (!unmounted.ok) return unmounted;
  if (!unmapped.ok) return unmapped;
  const flushed = await runOrFail(host, ["blockdev", "--flushbufs", device]);
  return flushed.ok ? outcome : flushed;
}

/** Frees a device that is still mounted or mapped because a process died inside `withTemporaryMount`. */
export async function releaseTemporaryMount(host: Host, device: string): Promise<Result<void, AppError>> {
  await host.exec({ argv: ["umount", "--quiet", `${temporaryMountDirectory}/${baseName(device)}`] });
  return removeArrayMapping(host, arrayMappingPath(TEMPORARY_MAPPING_PREFIX + baseName(device)));
}

/** Removes the mappings of all temporary mounts. A failure is ignored, because the next use of the array reports it. */
export async function removeTemporaryMappings(host: Host): Promise<void> {
  const names = await host.files.list("/dev/mapper");
  for (const path of (names.ok ? names.value : []).map((name) => `/dev/mapper/${name}`))
    if (path.startsWith(arrayMappingPath(TEMPORARY_MAPPING_PREFIX))) await removeArrayMapping(host, path);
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
