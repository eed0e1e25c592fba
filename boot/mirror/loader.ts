/**
 * Copies the boot code, core image and ESP from one disk of a mirrored system to the other. All array members of both
 * disks must be in sync, because GRUB reads the kernel and its arguments from the disk whose environment it chose.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import { BOOT_ENV_PATH } from "../bootenv.ts";
import type { BootEnv } from "../bootenv.ts";
import { STAGING_PREFIX } from "../efi-directory.ts";
import { runBootloaderTool, readEspBootEnv, withMountedEsp, writeEspBootEnv } from "../esp.ts";
import type { BootloaderHost } from "../esp.ts";
import { MBR_BOOT_CODE_BYTES } from "../loader.ts";
import type { MirrorDisk } from "./model.ts";
import { getBiosBootPath, getEspPath } from "./parse.ts";

const SOURCE_MOUNT = "/run/corium/esp-from";
const TARGET_MOUNT = "/run/corium/esp-to";
const [ENV_DIRECTORY = "", ENV_NAME = ""] = BOOT_ENV_PATH.split("/");

/**
 * Makes the target disk's bootloader byte-for-byte equal to the source's, and returns whether anything had to be
 * written. While files other than the boot environment are being written, the target has no environment. After a power
 * loss at that point, neither GRUB nor a later copy uses anything from that disk.
 */
export async function syncBootloader(
  host: BootloaderHost,
  from: MirrorDisk,
  to: MirrorDisk,
): Promise<Result<boolean, AppError>> {
  if (!(await isLoaderEqual(host, from, to))) {
    // The boot code goes last: a BIOS that finds none tries the other disk, but one that finds it hangs in GRUB if the
    // rest is missing.
    for (const step of [checkSourceReadable, formatEsp, copyEspFiles, copyCoreImage, copyBootCode]) {
      const result = await step(host, from, to);
      if (!result.ok) return result;
    }
  }
  // The boot environment is written last, and in place.
  const sourceEnv = await readEspBootEnv(host, getEspPath(from));
  if (!sourceEnv.ok) return sourceEnv;
  const targetEnv = await readEspBootEnv(host, getEspPath(to));
  if (targetEnv.ok && isSameBootEnv(targetEnv.value, sourceEnv.value)) return ok(false);
  const written = await writeEspBootEnv(host, getEspPath(to), sourceEnv.value);
  return written.ok ? ok(true) : written;
}

/** Returns true if `syncBootloader` would have nothing to write. */
export async function isBootloaderInSync(host: BootloaderHost, from: MirrorDisk, to: MirrorDisk): Promise<boolean> {
  const sourceEnv = await readEspBootEnv(host, getEspPath(from));
  const targetEnv = await readEspBootEnv(host, getEspPath(to));
  return (
    sourceEnv.ok && targetEnv.ok && isSameBootEnv(sourceEnv.value, targetEnv.value) && isLoaderEqual(host, from, to)
  );
}

const isSameBootEnv = (a: BootEnv, b: BootEnv): boolean => JSON.stringify(a) === JSON.stringify(b);

/**
 * Compares everything except the boot environment and what an interrupted update left. An ESP that cannot be mounted
 * counts as different.
 */
async function isLoaderEqual(host: BootloaderHost, from: MirrorDisk, to: MirrorDisk): Promise<boolean> {
  if (!(await haveSameBytes(host, from.path, to.path, MBR_BOOT_CODE_BYTES))) return false;
  if (!(await haveSameBytes(host, getBiosBootPath(from), getBiosBootPath(to)))) return false;
  const excluded = [`--exclude=${ENV_NAME}`, `--exclude=${STAGING_PREFIX}*`];
  const argv = ["diff", "--recursive", "--brief", ...excluded, SOURCE_MOUNT, TARGET_MOUNT];
  const compare = async (): Promise<Result<boolean, AppError>> =>
    ok((await host.exec({ argv, timeoutMs: 60_000 })).exitCode === 0);
  const equal = await withMountedEsp(
    host,
    getEspPath(from),
    "ro",
    () => withMountedEsp(host, getEspPath(to), "ro", compare, TARGET_MOUNT),
    SOURCE_MOUNT,
  );
  return equal.ok && equal.value;
}

async function haveSameBytes(host: BootloaderHost, from: string, to: string, bytes?: number): Promise<boolean> {
  const limit = bytes === undefined ? [] : [`--bytes=${bytes}`];
  return (await host.exec({ argv: ["cmp", "--silent", ...limit, from, to], timeoutMs: 60_000 })).exitCode === 0;
}

/** A read error on the source also looks like a difference, and the target may then hold the only working loader. */
async function checkSourceReadable(host: BootloaderHost, from: MirrorDisk): Promise<Result<void, AppError>> {
  const read = (path: string, ...size: string[]) =>
    runBootloaderTool(
      host,
      ["dd", `if=${path}`, "of=/dev/null", ...size, "status=none"],
      `failed to read the boot loader on ${from.path}, so it was not copied`,
    );
  const readTree = async (path: string): Promise<Result<void, AppError>> => {
    const stat = await host.files.stat(path);
    if (!stat.ok) return stat;
    if (stat.value?.kind !== "directory") return read(path, "bs=1M");
    const names = await host.files.list(path);
    if (!names.ok) return names;
    for (const name of names.value.filter((each) => !each.startsWith(STAGING_PREFIX))) {
      const result = await readTree(`${path}/${name}`);
      if (!result.ok) return result;
    }
    return ok(undefined);
  };
  const bootCode = await read(from.path, `bs=${MBR_BOOT_CODE_BYTES}`, "count=1");
  const coreImage = bootCode.ok ? await read(getBiosBootPath(from), "bs=1M") : bootCode;
  return coreImage.ok ? withMountedEsp(host, getEspPath(from), "ro", readTree, SOURCE_MOUNT) : coreImage;
}

/** Reformats the ESP, which guarantees that its old contents are gone, including the boot environment. */
const formatEsp = (host: BootloaderHost, _from: MirrorDisk, to: MirrorDisk): Promise<Result<void, AppError>> => {
  const path = getEspPath(to);
  const argv = ["mkfs.vfat", "-F", "32", "-S", String(to.sectorBytes), "-i", to.espPartUuid.slice(0, 8)];
  return runBootloaderTool(
    host,
    [...argv, "-n", "CORIUM-ESP", path],
    `failed to format the EFI system partition ${path}`,
  );
};

const copyCoreImage = (host: BootloaderHost, from: MirrorDisk, to: MirrorDisk): Promise<Result<void, AppError>> =>
  copyBytes(host, getBiosBootPath(from), getBiosBootPath(to), ["bs=64K"]);

const copyBootCode = (host: BootloaderHost, from: MirrorDisk, to: MirrorDisk): Promise<Result<void, AppError>> =>
  copyBytes(host, from.path, to.path, [`bs=${MBR_BOOT_CODE_BYTES}`, "count=1"]);

const copyBytes = (
  host: BootloaderHost,
  from: string,
  to: string,
  size: readonly string[],
): Promise<Result<void, AppError>> => {
  const argv = ["dd", `if=${from}`, `of=${to}`, ...size, "conv=notrunc,fsync", "status=none"];
  return runBootloaderTool(host, argv, `failed to write the boot loader to ${to}`);
};

function copyEspFiles(host: BootloaderHost, from: MirrorDisk, to: MirrorDisk): Promise<Result<void, AppError>> {
  const fill = async (): Promise<Result<void, AppError>> => {
    // Plain mkdir avoids a chmod, which FAT refuses for modes that it does not support.
    const created = await runBootloaderTool(
      host,
      ["mkdir", "-p", `${TARGET_MOUNT}/${ENV_DIRECTORY}`],
      `failed to copy files to the EFI system partition of ${to.path}`,
    );
    if (!created.ok) return created;
    const rootEntries = await host.files.list(SOURCE_MOUNT);
    if (!rootEntries.ok) return rootEntries;
    const envDirectoryEntries = await host.files.list(`${SOURCE_MOUNT}/${ENV_DIRECTORY}`);
    if (!envDirectoryEntries.ok) return envDirectoryEntries;
    const entries = [
      ...rootEntries.value.filter((name) => name !== ENV_DIRECTORY && !name.startsWith(STAGING_PREFIX)),
      ...envDirectoryEntries.value.filter((name) => name !== ENV_NAME).map((name) => `${ENV_DIRECTORY}/${name}`),
    ];
    for (const entry of entries) {
      const argv = [
        "cp",
        "--recursive",
        "--no-target-directory",
        `${SOURCE_MOUNT}/${entry}`,
        `${TARGET_MOUNT}/${entry}`,
      ];
      const copied = await runBootloaderTool(
        host,
        argv,
        `failed to copy files to the EFI system partition of ${to.path}`,
      );
      if (!copied.ok) return copied;
    }
    return runBootloaderTool(
      host,
      ["sync", "--file-system", TARGET_MOUNT],
      `failed to flush writes to the EFI system partition of ${to.path}`,
    );
  };
  return withMountedEsp(
    host,
    getEspPath(from),
    "ro",
    () => withMountedEsp(host, getEspPath(to), "rw", fill, TARGET_MOUNT),
    SOURCE_MOUNT,
  );
}
