/**
 * Writes the bootloader of one disk: the boot code and core image for BIOS, and the ESP for UEFI and GRUB's own files.
 */
import { withTemporaryMount } from "../../disks/with-mount.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { ARCHITECTURES, HOST_ARCHITECTURE } from "../../lib/core/architecture.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { StepContext, StepExecutor, StepState } from "../../lib/core/step.ts";
import { ONE_MINUTE_MS, runOrFail } from "../../disks/tool.ts";
import type { InstallBootloaderStep } from "./model.ts";
import { verifyDeviceIdentities } from "../../disks/run-steps.ts";
import { encodeInstallationIdEnv } from "../../boot/bootenv.ts";
import type { BiosBootImages } from "../../boot/loader.ts";
import { patchBiosBootImages, GRUB_KERNEL_SECTOR_OFFSET } from "../../boot/loader.ts";
import {
  type BootloaderSource,
  fillEfiDirectory,
  listChangedEfiFiles,
  readBootloaderSource,
  readEfiVersions,
  replaceEfiDirectory,
} from "../../boot/efi-directory.ts";
import { ok } from "../../lib/core/result.ts";
import { version } from "../../lib/core/version.ts";
import { hasActiveFlag, writeActiveFlag } from "./active-flag.ts";
import {
  containsBytesAt,
  ddFromStdinArgv,
  partitionPathByUuid,
  flushAndSettleDevice,
  vfatFileMode,
  checkInstallStepByMounting,
} from "./block-tools.ts";

const HAS_BIOS = ARCHITECTURES[HOST_ARCHITECTURE].hasBios;

/** The places on a disk that hold the BIOS boot code and core image. */
export interface BiosBootTarget extends Pick<InstallBootloaderStep, "device" | "biosStartBytes" | "biosSizeBytes"> {
  readonly biosPath: string;
}

const toBiosTarget = (step: InstallBootloaderStep): BiosBootTarget => ({
  ...step,
  biosPath: partitionPathByUuid(step.biosPartUuid),
});

/** `bootFiles` is the directory in which the image build puts everything that the bootloader needs. */
export const createBootloaderInstallExecutor = (bootFiles: string): StepExecutor<InstallBootloaderStep> => ({
  argv: (step) => [formatEspArgv(step)],
  check: (step, context) => checkLoader(step, context, bootFiles, { needsVersions: true }),
  run: async (step, { host }) => {
    const source = await readBootloaderSource(host, bootFiles, version);
    if (!source.ok) return source;
    const bootCodeWritten = await writeBootCode(host, toBiosTarget(step), bootFiles, 0);
    return bootCodeWritten.ok ? writeEsp(host, step, source.value) : bootCodeWritten;
  },
});

/**
 * Updates the bootloader on a disk that must stay bootable at every moment. Only parts that differ are written, and the
 * boot environment is kept. If the ESP cannot be updated that way, it is reformatted. Only a renewal from boot
 * media may therefore use this step.
 */
export const createBootloaderUpdateExecutor = (bootFiles: string): StepExecutor<InstallBootloaderStep> => ({
  ...createBootloaderInstallExecutor(bootFiles),
  check: async (step, context) =>
    (await hasActiveFlag(context.host, step.device.path))
      ? checkLoader(step, context, bootFiles, { needsVersions: false })
      : ok("todo"),
  run: async (step, { host }) => {
    const source = await readBootloaderSource(host, bootFiles, version);
    if (!source.ok) return source;
    const bootCodeWritten = await refreshBootCode(host, toBiosTarget(step), bootFiles);
    if (!bootCodeWritten.ok) return bootCodeWritten;
    const flagged = await restoreActiveFlag(host, step);
    if (!flagged.ok) return flagged;
    const refreshed = await refreshEsp(host, step, source.value);
    return refreshed.ok ? refreshed : writeEsp(host, step, source.value);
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

/** A GRUB with the owner's keys runs no unsigned script, so it reads the installation ID from `id.env`. */
const listIdFiles = ({ installation }: InstallBootloaderStep): readonly (readonly [string, string])[] => [
  ["corium/id.env", encodeInstallationIdEnv(installation)],
  ["corium/id.cfg", `set installation=${installation}\n`],
];

/** The BIOS boot partition holds two core images, so that a new one can be written beside the active one. */
const coreOffsets = ({ biosSizeBytes }: BiosBootTarget): readonly [number, number] => [0, biosSizeBytes / 2];

async function readSectors(
  host: Host,
  target: BiosBootTarget,
  bootFiles: string,
  offset: number,
): Promise<Result<BiosBootImages, AppError>> {
  const boot = await host.files.read(`${bootFiles}/boot.img`);
  if (!boot.ok) return boot;
  const core = await host.files.read(`${bootFiles}/core.img`);
  if (!core.ok) return core;
  return patchBiosBootImages(boot.value, core.value, target.biosStartBytes + offset, target.biosSizeBytes / 2);
}

/** Always true on an architecture without a BIOS, where the BIOS boot partition stays empty. */
export async function hasBootCode(
  host: Host,
  target: BiosBootTarget,
  bootFiles: string,
): Promise<Result<boolean, AppError>> {
  if (!HAS_BIOS) return ok(true);
  for (const offset of coreOffsets(target)) {
    const sectors = await readSectors(host, target, bootFiles, offset);
    if (!sectors.ok) return sectors;
    const { bootCode, core } = sectors.value;
    if (await containsBytesAt(host, target.device.path, 0, bootCode))
      return ok(await containsBytesAt(host, target.biosPath, offset, core));
  }
  return ok(false);
}

async function checkLoader(
  step: InstallBootloaderStep,
  { host }: StepContext,
  bootFiles: string,
  { needsVersions }: { readonly needsVersions: boolean },
): Promise<Result<StepState, AppError>> {
  const hasCode = await hasBootCode(host, toBiosTarget(step), bootFiles);
  if (!hasCode.ok) return hasCode;
  if (!hasCode.value) return ok("todo");
  return checkInstallStepByMounting(host, partitionPathByUuid(step.espPartUuid), "vfat", async (mountPoint) => {
    if ((await listChangedEfiFiles(host, bootFiles, `${mountPoint}/EFI`)).length > 0) return false;
    const versions = await readEfiVersions(host, `${mountPoint}/EFI`);
    if (needsVersions && !(versions.ok && versions.value !== undefined)) return false;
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

/** Writes the core image first. The single-sector write of the boot code then switches between the two core images. */
async function writeBootCode(
  host: Host,
  target: BiosBootTarget,
  bootFiles: string,
  offset: number,
): Promise<Result<void, AppError>> {
  // The caller goes on to format the ESP, and relies on this check of the disk's identity.
  if (!HAS_BIOS) return verifyDeviceIdentities(host, [target.device]);
  const sectors = await readSectors(host, target, bootFiles, offset);
  if (!sectors.ok) return sectors;
  const confirmed = await verifyDeviceIdentities(host, [target.device]);
  if (!confirmed.ok) return confirmed;
  const { bootCode, core } = sectors.value;
  for (const [bytes, path, seek] of [
    [core, target.biosPath, offset === 0 ? [] : ["oflag=seek_bytes", `seek=${offset}`]],
    [bootCode, target.device.path, []],
  ] as const) {
    const written = await runOrFail(host, [...ddFromStdinArgv(path), ...seek], { stdin: bytes });
    if (!written.ok) return written;
    const flushed = await runOrFail(host, ["blockdev", "--flushbufs", path]);
    if (!flushed.ok) return flushed;
  }
  // udev rereads the partition table after a write to the whole disk, and the partitions and their links disappear
  // meanwhile.
  return flushAndSettleDevice(host, target.device.path);
}

/** Writes the boot code and core image if they differ. The core image in use is not overwritten. */
export async function refreshBootCode(
  host: Host,
  target: BiosBootTarget,
  bootFiles: string,
): Promise<Result<void, AppError>> {
  const hasCode = await hasBootCode(host, target, bootFiles);
  if (!hasCode.ok) return hasCode;
  if (hasCode.value) return ok(undefined);
  const [first, second] = coreOffsets(target);
  const sectors = await readSectors(host, target, bootFiles, first);
  if (!sectors.ok) return sectors;
  const pointer = sectors.value.bootCode.subarray(GRUB_KERNEL_SECTOR_OFFSET, GRUB_KERNEL_SECTOR_OFFSET + 8);
  const isFirstInUse = await containsBytesAt(host, target.device.path, GRUB_KERNEL_SECTOR_OFFSET, pointer);
  return writeBootCode(host, target, bootFiles, isFirstInUse ? second : first);
}

/** The flag is missing on disks that an earlier release installed. */
async function restoreActiveFlag(host: Host, { device }: InstallBootloaderStep): Promise<Result<void, AppError>> {
  if (await hasActiveFlag(host, device.path)) return ok(undefined);
  const confirmed = await verifyDeviceIdentities(host, [device]);
  const written = confirmed.ok ? await writeActiveFlag(host, device.path) : confirmed;
  return written.ok ? flushAndSettleDevice(host, device.path) : written;
}

async function writeEsp(
  host: Host,
  step: InstallBootloaderStep,
  source: BootloaderSource,
): Promise<Result<void, AppError>> {
  const formatted = await runOrFail(host, formatEspArgv(step), { timeoutMs: 10 * ONE_MINUTE_MS });
  if (!formatted.ok) return formatted;
  return withTemporaryMount(host, partitionPathByUuid(step.espPartUuid), "vfat", "rw", async (mountPoint) => {
    const created = await runOrFail(host, ["mkdir", "-p", `${mountPoint}/corium`]);
    const filled = created.ok ? await fillEfiDirectory(host, source, `${mountPoint}/EFI`) : created;
    return filled.ok ? writeId(host, step, mountPoint) : filled;
  });
}

async function refreshEsp(
  host: Host,
  step: InstallBootloaderStep,
  source: BootloaderSource,
): Promise<Result<void, AppError>> {
  const espPath = partitionPathByUuid(step.espPartUuid);
  const changed = await withTemporaryMount(host, espPath, "vfat", "rw", async (mountPoint) => {
    const idWritten = (await hasId(host, step, mountPoint)) ? ok(undefined) : await writeId(host, step, mountPoint);
    return idWritten.ok ? ok(await listChangedEfiFiles(host, source.directory, `${mountPoint}/EFI`)) : idWritten;
  });
  if (!changed.ok) return changed;
  return changed.value.length === 0 ? ok(undefined) : replaceEfiDirectory(host, source, espPath);
}
