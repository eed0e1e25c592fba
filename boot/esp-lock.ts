/**
 * The lock that the daemon and `corium bootstate` hold while they mount ESPs. An ESP that one has mounted read-only
 * cannot be mounted read-write by the other, and such a failure must not be mistaken for a missing environment.
 */
import { temporaryMountDirectory, unmountWithRetry } from "../disks/with-mount.ts";
import { type AppError, fail } from "../lib/core/app-error.ts";
import type { Result } from "../lib/core/result.ts";
import { type BootloaderHost, ESP_MOUNT_POINT } from "./esp.ts";

/** Holds the time at which the lock was taken, and the holder's process ID. */
const LOCK_FILE = "/run/corium/esp.lock";
const LOCK_WAIT_MS = 120_000;
/** No holder needs the lock for this long. The limit covers a process ID that has been reused. */
const LOCK_STALE_MS = 300_000;
const UNMOUNT_TIMEOUT_MS = 30_000;

export async function withEspLock<T>(
  host: BootloaderHost,
  work: () => Promise<Result<T, AppError>>,
): Promise<Result<T, AppError>> {
  const deadlineMs = host.clock.monotonicMs() + LOCK_WAIT_MS;
  for (;;) {
    const now = host.clock.monotonicMs();
    const acquired = await host.files.write(LOCK_FILE, `${now} ${process.pid}`, { mode: 0o600, isNew: true });
    if (acquired.ok) break;
    if (acquired.error.code !== "EEXIST") return acquired;
    if (await isLockAbandoned(host)) {
      await unmountAbandonedEsps(host);
      await host.files.remove(LOCK_FILE);
    } else if (now > deadlineMs)
      return fail(
        "boot-environment",
        "timed out waiting for another program to release the lock on the EFI system partitions",
      );
    await host.clock.sleep(500);
  }
  try {
    return await work();
  } finally {
    await host.files.remove(LOCK_FILE);
  }
}

async function isLockAbandoned({ files, clock }: BootloaderHost): Promise<boolean> {
  const lock = await files.readText(LOCK_FILE);
  if (!lock.ok) return false;
  const [lockedAtMs, pid = process.pid] = lock.value.split(" ").map(Number);
  const holder = pid === process.pid ? undefined : await files.stat(`/proc/${pid}`);
  const hasExited = holder?.ok === true && holder.value === null;
  if (!hasExited && clock.monotonicMs() - (lockedAtMs ?? 0) <= LOCK_STALE_MS) return false;
  // The holder may have released the lock just before it exited, and another process may have it now.
  const again = await files.readText(LOCK_FILE);
  return again.ok && again.value === lock.value;
}

/** A failure is ignored, because the next mount of that ESP reports it. */
async function unmountAbandonedEsps(host: BootloaderHost): Promise<void> {
  const mounts = await host.files.readText("/proc/self/mounts");
  for (const line of mounts.ok ? mounts.value.split("\n").toReversed() : []) {
    const [, point = "", type] = line.split(" ");
    const isOwn = point.startsWith(ESP_MOUNT_POINT) || point.startsWith(`${temporaryMountDirectory}/`);
    if (isOwn && type === "vfat") await unmountWithRetry(host, point, UNMOUNT_TIMEOUT_MS);
  }
}
