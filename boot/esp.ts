/**
 * Reads and writes the boot environment on one ESP. The ESP is mounted briefly, and each write is made in place and
 * read back.
 */
import { fail } from "../lib/core/app-error.ts";
import type { AppError } from "../lib/core/app-error.ts";
import type { Host, ExecResult } from "../lib/core/ports.ts";
import { ok } from "../lib/core/result.ts";
import type { Result } from "../lib/core/result.ts";
import { BOOT_ENV_BYTES, BOOT_ENV_PATH, decodeBootEnv, encodeBootEnv } from "./bootenv.ts";
import type { BootEnv } from "./bootenv.ts";
import { unmountWithRetry } from "../disks/with-mount.ts";

export type BootloaderHost = Pick<Host, "exec" | "files" | "clock">;

/** The directory where an ESP is temporarily mounted. */
export const ESP_MOUNT_POINT = "/run/corium/esp";
const COMMAND_TIMEOUT_MS = 30_000;

export async function runBootloaderTool(
  host: BootloaderHost,
  argv: readonly string[],
  failureMessage: string,
  stdin?: Uint8Array,
): Promise<Result<void, AppError>> {
  const result = await host.exec({ argv, timeoutMs: COMMAND_TIMEOUT_MS, ...(stdin !== undefined && { stdin }) });
  return checkBootCommand(result, failureMessage);
}

function checkBootCommand(result: ExecResult, failureMessage: string): Result<void, AppError> {
  if (result.exitCode === 0) return ok(undefined);
  return fail(
    "boot-environment",
    `${failureMessage}: ${result.stderr.trim() || `exit status ${result.exitCode ?? result.signal ?? "unknown"}`}`,
  );
}

/**
 * Mounts an ESP only while `use` runs, because a FAT filesystem that is mounted during a power loss is left marked
 * dirty.
 */
export async function withMountedEsp<T>(
  host: BootloaderHost,
  device: string,
  mode: "ro" | "rw",
  use: (mountPoint: string) => Promise<Result<T, AppError>>,
  mountPoint = ESP_MOUNT_POINT,
): Promise<Result<T, AppError>> {
  const created = await host.files.mkdir(mountPoint, { mode: 0o700 });
  if (!created.ok) return created;
  const options = `${mode},nodev,nosuid,noexec,umask=0077`;
  const mounted = await runBootloaderTool(
    host,
    ["mount", "-t", "vfat", "-o", options, device, mountPoint],
    "failed to mount the EFI system partition",
  );
  if (!mounted.ok) return mounted;
  const result = await use(mountPoint);
  const umount = await unmountWithRetry(host, mountPoint, COMMAND_TIMEOUT_MS, { maxAttempts: 50, intervalMs: 200 });
  const unmounted = checkBootCommand(umount, "failed to unmount the EFI system partition");
  return result.ok && !unmounted.ok ? unmounted : result;
}

const readMountedBootEnv = async (host: BootloaderHost, mountPoint: string): Promise<Result<BootEnv, AppError>> => {
  const read = await host.files.read(`${mountPoint}/${BOOT_ENV_PATH}`, { maxBytes: BOOT_ENV_BYTES });
  return read.ok ? decodeBootEnv(read.value) : read;
};

export const readEspBootEnv = (host: BootloaderHost, device: string): Promise<Result<BootEnv, AppError>> =>
  withMountedEsp(host, device, "ro", (mountPoint) => readMountedBootEnv(host, mountPoint));

export const writeEspBootEnv = (host: BootloaderHost, device: string, env: BootEnv): Promise<Result<void, AppError>> =>
  withMountedEsp(host, device, "rw", async (mountPoint) => {
    // Overwrite the file in place with a single 1024-byte write. A rename or truncation would move the blocks that GRUB
    // knows.
    const argv = [
      "dd",
      `of=${mountPoint}/${BOOT_ENV_PATH}`,
      "bs=1024",
      "count=1",
      "iflag=fullblock",
      "conv=notrunc,fsync",
      "status=none",
    ];
    const written = await runBootloaderTool(
      host,
      argv,
      "failed to write the GRUB environment block",
      encodeBootEnv(env),
    );
    if (!written.ok) return written;
    const readBack = await readMountedBootEnv(host, mountPoint);
    if (!readBack.ok) return readBack;
    return readBack.value.generation === env.generation
      ? ok(undefined)
      : fail(
          "boot-environment",
          "failed to verify the GRUB environment block: the data read back differs from what was written",
        );
  });
