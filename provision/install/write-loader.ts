/**
 * Writes the bootloader of one disk: the boot code and core image for BIOS, and the ESP for UEFI and GRUB's own files.
 */
import { withTemporaryMount } from "../../disks/with-mount.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { StepContext, StepExecutor, StepState } from "../../lib/core/step.ts";
import { ONE_MINUTE_MS, runOrFail } from "../../disks/tool.ts";
import type { InstallBootloaderStep } from "./model.ts";
import { verifyDeviceIdentities } from "../../disks/run-steps.ts";
import { encodeInstallationIdEnv } from "../../boot/bootenv.ts";
import type { BiosBootImages } from "../../boot/loader.ts";
import { patchBiosBootImages, GRUB_KERNEL_SECTOR_OFFSET } from "../../boot/loader.ts";
import { ok } from "../../lib/core/result.ts";
import { hasActiveFlag, writeActiveFlag } from "./active-flag.ts";
import {
  containsBytesAt,
  ddFromStdinArgv,
  filesHaveEqualContents,
  partitionPathByUuid,
  flushAndSettleDevice,
  vfatFileMode,
  checkInstallStepByMounting,
} from "./block-tools.ts";

/** `bootFiles` is the directory in which the image build puts everything that the bootloader needs. */
export const createBootloaderInstallExecutor = (bootFiles: string): StepExecutor<InstallBootloaderStep> => ({
  argv: (step) => [formatEspArgv(step)],
  check: (step, context) => checkLoader(step, context, bootFiles),
  run: (step, context) => writeLoader(step, context, bootFiles),
});

/**
 * Updates the bootloader on a disk that must stay bootable at every moment. Only files that differ are written, and the
 * boot environment is kept. If the ESP cannot be updated that way, it is reformatted.
 */
export const createBootloaderUpdateExecutor = (bootFiles: string): StepExecutor<InstallBootloaderStep> => ({
  ...createBootloaderInstallExecutor(bootFiles),
  check: async (step, context) =>
    (await hasActiveFlag(context.host, step.device.path)) ? checkLoader(step, context, bootFiles) : ok("todo"),
  run: async (step, { host }) => {
    const bootCodeWritten = await refreshBootCode(host, step, bootFiles);
    if (!bootCodeWritten.ok) return bootCodeWritten;
    const flagged = await restoreActiveFlag(host, step);
    if (!flagged.ok) return flagged;
    const refreshed = await withTemporaryMount(
      host,
      partitionPathByUuid(step.espPartUuid),
      "vfat",
      "rw",
      (mountPoint) => refreshFiles(host, step, bootFiles, mountPoint),
    );
    return refreshed.ok ? refreshed : writeEsp(host, step, bootFiles);
  },
});

/**
 * The FAT volume id has 32 bits. The sector size must match the disk's, or the firmware finds nothing on a 4Kn disk.
 */
export const formatEspArgv = ({
  espPartUuid,
  sectorBytes,
}: Pick<InstallBootloaderStep, "espPartUuid" | "sectorBytes">): readonly string[] => [
  "mkfs.vfat",
  "-F",
  "32",
  "-S",
  String(sectorBytes),
  "-i",
  espPartUuid.slice(0, 8),
  "-n",
  "CORIUM-ESP",
  partitionPathByUuid(espPartUuid),
];

/**
 * The removable-media path also works without an entry in the firmware's NVRAM, which may be full or locked. GRUB is
 * written before shim, because a new shim may refuse an old GRUB.
 */
const espFiles: Readonly<Record<string, string>> = {
  "EFI/BOOT/grubx64.efi": "grubx64.efi",
  "EFI/BOOT/mmx64.efi": "mmx64.efi",
  "EFI/BOOT/BOOTX64.EFI": "shimx64.efi",
  "EFI/debian/grub.cfg": "grub.cfg",
};

/** A GRUB with the owner's keys runs no unsigned script, so it reads the installation ID from `id.env`. */
const listIdFiles = ({ installation }: InstallBootloaderStep): readonly (readonly [string, string])[] => [
  ["corium/id.env", encodeInstallationIdEnv(installation)],
  ["corium/id.cfg", `set installation=${installation}\n`],
];

/** The BIOS boot partition holds two core images, so that a new one can be written beside the active one. */
const coreOffsets = ({ biosSizeBytes }: InstallBootloaderStep): readonly [number, number] => [0, biosSizeBytes / 2];

async function readSectors(
  host: Host,
  step: InstallBootloaderStep,
  bootFiles: string,
  offset: number,
): Promise<Result<BiosBootImages, AppError>> {
  const boot = await host.files.read(`${bootFiles}/boot.img`);
  if (!boot.ok) return boot;
  const core = await host.files.read(`${bootFiles}/core.img`);
  if (!core.ok) return core;
  return patchBiosBootImages(boot.value, core.value, step.biosStartBytes + offset, step.biosSizeBytes / 2);
}

async function hasBootCode(
  host: Host,
  step: InstallBootloaderStep,
  bootFiles: string,
): Promise<Result<boolean, AppError>> {
  for (const offset of coreOffsets(step)) {
    const sectors = await readSectors(host, step, bootFiles, offset);
    if (!sectors.ok) return sectors;
    const { bootCode, core } = sectors.value;
    if (await containsBytesAt(host, step.device.path, 0, bootCode))
      return ok(await containsBytesAt(host, partitionPathByUuid(step.biosPartUuid), offset, core));
  }
  return ok(false);
}

async function checkLoader(
  step: InstallBootloaderStep,
  { host }: StepContext,
  bootFiles: string,
): Promise<Result<StepState, AppError>> {
  const hasCode = await hasBootCode(host, step, bootFiles);
  if (!hasCode.ok) return hasCode;
  if (!hasCode.value) return ok("todo");
  return checkInstallStepByMounting(host, partitionPathByUuid(step.espPartUuid), "vfat", async (mountPoint) => {
    for (const [to, from] of Object.entries(espFiles)) {
      if (!(await filesHaveEqualContents(host, `${bootFiles}/${from}`, `${mountPoint}/${to}`))) return false;
    }
    return hasId(host, step, mountPoint);
  });
}

async function hasId(host: Host, step: InstallBootloaderStep, mountPoint: string): Promise<boolean> {
  for (const [path, expected] of listIdFiles(step)) {
    const text = await host.files.readText(`${mountPoint}/${path}`);
    if (!text.ok || text.value !== expected) return false;
  }
  return true;
}

async function writeId(host: Host, step: InstallBootloaderStep, mountPoint: string): Promise<Result<void, AppError>> {
  for (const [path, text] of listIdFiles(step)) {
    const written = await host.files.write(`${mountPoint}/${path}`, text, { mode: vfatFileMode });
    if (!written.ok) return written;
  }
  return ok(undefined);
}

async function writeLoader(
  step: InstallBootloaderStep,
  { host }: StepContext,
  bootFiles: string,
): Promise<Result<void, AppError>> {
  const bootCodeWritten = await writeBootCode(host, step, bootFiles, 0);
  return bootCodeWritten.ok ? writeEsp(host, step, bootFiles) : bootCodeWritten;
}

/** Writes the core image first. The single-sector write of the boot code then switches between the two core images. */
async function writeBootCode(
  host: Host,
  step: InstallBootloaderStep,
  bootFiles: string,
  offset: number,
): Promise<Result<void, AppError>> {
  const sectors = await readSectors(host, step, bootFiles, offset);
  if (!sectors.ok) return sectors;
  const confirmed = await verifyDeviceIdentities(host, [step.device]);
  if (!confirmed.ok) return confirmed;
  const { bootCode, core } = sectors.value;
  for (const [bytes, path, seek] of [
    [core, partitionPathByUuid(step.biosPartUuid), offset === 0 ? [] : ["oflag=seek_bytes", `seek=${offset}`]],
    [bootCode, step.device.path, []],
  ] as const) {
    const written = await runOrFail(host, [...ddFromStdinArgv(path), ...seek], { stdin: bytes });
    if (!written.ok) return written;
    const flushed = await runOrFail(host, ["blockdev", "--flushbufs", path]);
    if (!flushed.ok) return flushed;
  }
  // udev rereads the partition table after a write to the whole disk, and the partitions and their links disappear
  // meanwhile.
  return flushAndSettleDevice(host, step.device.path);
}

async function refreshBootCode(
  host: Host,
  step: InstallBootloaderStep,
  bootFiles: string,
): Promise<Result<void, AppError>> {
  const hasCode = await hasBootCode(host, step, bootFiles);
  if (!hasCode.ok) return hasCode;
  if (hasCode.value) return ok(undefined);
  const [first, second] = coreOffsets(step);
  const sectors = await readSectors(host, step, bootFiles, first);
  if (!sectors.ok) return sectors;
  const pointer = sectors.value.bootCode.subarray(GRUB_KERNEL_SECTOR_OFFSET, GRUB_KERNEL_SECTOR_OFFSET + 8);
  const isFirstInUse = await containsBytesAt(host, step.device.path, GRUB_KERNEL_SECTOR_OFFSET, pointer);
  return writeBootCode(host, step, bootFiles, isFirstInUse ? second : first);
}

/** The flag is missing on disks that an earlier release installed. */
async function restoreActiveFlag(host: Host, { device }: InstallBootloaderStep): Promise<Result<void, AppError>> {
  if (await hasActiveFlag(host, device.path)) return ok(undefined);
  const confirmed = await verifyDeviceIdentities(host, [device]);
  const written = confirmed.ok ? await writeActiveFlag(host, device.path) : confirmed;
  return written.ok ? flushAndSettleDevice(host, device.path) : written;
}

async function writeEsp(host: Host, step: InstallBootloaderStep, bootFiles: string): Promise<Result<void, AppError>> {
  const formatted = await runOrFail(host, formatEspArgv(step), { timeoutMs: 10 * ONE_MINUTE_MS });
  if (!formatted.ok) return formatted;
  return withTemporaryMount(host, partitionPathByUuid(step.espPartUuid), "vfat", "rw", async (mountPoint) => {
    for (const directory of ["EFI/BOOT", "EFI/debian", "corium"]) {
      const created = await runOrFail(host, ["mkdir", "-p", `${mountPoint}/${directory}`]);
      if (!created.ok) return created;
    }
    for (const [to, from] of Object.entries(espFiles)) {
      const copied = await runOrFail(host, ["cp", `${bootFiles}/${from}`, `${mountPoint}/${to}`]);
      if (!copied.ok) return copied;
    }
    return writeId(host, step, mountPoint);
  });
}

/**
 * Updates the ESP's files atomically: each is written and synced under a temporary name before it replaces the old one.
 */
async function refreshFiles(
  host: Host,
  step: InstallBootloaderStep,
  bootFiles: string,
  mountPoint: string,
): Promise<Result<void, AppError>> {
  const idWritten = (await hasId(host, step, mountPoint)) ? ok(undefined) : await writeId(host, step, mountPoint);
  if (!idWritten.ok) return idWritten;
  for (const [to, from] of Object.entries(espFiles)) {
    if (await filesHaveEqualContents(host, `${bootFiles}/${from}`, `${mountPoint}/${to}`)) continue;
    const bytes = await host.files.read(`${bootFiles}/${from}`);
    const written = bytes.ok
      ? await host.files.write(`${mountPoint}/${to}`, bytes.value, { mode: vfatFileMode })
      : bytes;
    if (!written.ok) return written;
  }
  return ok(undefined);
}
