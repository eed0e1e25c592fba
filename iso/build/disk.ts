/**
 * Builds the image of an installed disk offline, without mounts or block devices. It uses the same layout, boot
 * environment and boot sectors as the installer in the live system.
 */
import {
  closeSync,
  copyFileSync,
  mkdirSync,
  openSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { encodeBootEnv, encodeInstallationIdEnv, encodeSlotEnv, createInitialBootEnv } from "../../boot/bootenv.ts";
import type { BootEnv } from "../../boot/bootenv.ts";
import { efiProgramPathsOf } from "../../boot/loader-files.ts";
import { type Architecture, ARCHITECTURES } from "../../lib/core/architecture.ts";
import { renderInstalledGrubConfig } from "../grub-installed.ts";
import {
  GRUB_COMPATIBLE_EXT4_OPTIONS,
  getPartitionByRole,
  planDiskLayout,
  renderSfdiskScript,
  SYSTEM_PARTITIONS,
} from "../../boot/layout.ts";
import type { PartitionRole } from "../../boot/layout.ts";
import { MBR_ACTIVE_ENTRY, MBR_ACTIVE_ENTRY_OFFSET, patchBiosBootImages } from "../../boot/loader.ts";
import { BuildError, runBuildTool } from "./run.ts";

export interface InstalledDiskImageOptions {
  readonly architecture: Architecture;
  /** The paths of the kernel, the initramfs and the root image. */
  readonly files: Readonly<Record<"vmlinuz" | "initrd" | "root", string>>;
  /** The directory with the boot loader's files. */
  readonly bootFiles: string;
  readonly rootHash: string;
  readonly hashOffsetBytes: number;
  readonly version: string;
  readonly args: string;
  readonly sizeBytes: number;
  readonly installation: string;
  readonly work: string;
  /** Also fills slot B, for tests of trial boot and fallback. Its root hash may be deliberately wrong. */
  readonly slotB?: { readonly rootHash: string };
  readonly environment?: (fresh: BootEnv) => BootEnv;
}

/**
 * Derives a UUID from the installation ID and a number, so that two builds are identical. A real installation generates
 * its own UUIDs.
 */
const deriveUuid = (installation: string, number: number): string => {
  const hex = installation.slice(0, 31) + String(number);
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-4${hex.slice(13, 16)}-8${hex.slice(17, 20)}-${hex.slice(20, 32)}`;
};

function writeBytesAt(disk: string, bytes: Uint8Array, offset: number): void {
  const handle = openSync(disk, "r+");
  writeSync(handle, bytes, 0, bytes.length, offset);
  closeSync(handle);
}

function writeFileAt(disk: string, file: string, atBytes: number): void {
  runBuildTool([
    "dd",
    `if=${file}`,
    `of=${disk}`,
    "bs=1M",
    `seek=${atBytes / 1024 / 1024}`,
    "conv=notrunc,sparse",
    "status=none",
  ]);
}

function makeExt4(path: string, sizeBytes: number, label: string, uuid: string, directory?: string): void {
  rmSync(path, { force: true });
  writeFileSync(path, "");
  truncateSync(path, sizeBytes);
  // Only the boot partitions have content, and GRUB must be able to read them.
  const content = directory === undefined ? ["-b", "4096"] : [...GRUB_COMPATIBLE_EXT4_OPTIONS, "-d", directory];
  runBuildTool(["mkfs.ext4", "-q", "-F", "-L", label, "-U", uuid, "-E", "root_owner=0:0", ...content, path]);
}

export function buildInstalledDiskImage(disk: string, options: InstalledDiskImageOptions): void {
  const { architecture, work, installation, files } = options;
  const readBootFile = (name: string): Buffer => readFileSync(join(options.bootFiles, name));
  mkdirSync(work, { recursive: true });
  const uuid = (number: number): string => deriveUuid(installation, number);
  const planned = planDiskLayout({
    diskSizeBytes: options.sizeBytes,
    sectorBytes: 512,
    rootImageBytes: statSync(files.root).size,
    diskGuid: uuid(9),
    partUuids: Object.fromEntries(SYSTEM_PARTITIONS.map(({ role, number }) => [role, uuid(number)])) as Record<
      PartitionRole,
      string
    >,
  });
  if (!planned.ok) throw new BuildError(planned.error.message);
  const layout = planned.value;
  const startOf = (role: PartitionRole): number => getPartitionByRole(layout, role).startBytes;
  const size = (role: PartitionRole): number => getPartitionByRole(layout, role).sizeBytes;

  rmSync(disk, { force: true });
  writeFileSync(disk, "");
  truncateSync(disk, options.sizeBytes);
  runBuildTool(["sfdisk", "--quiet", "--no-tell-kernel", disk], { input: renderSfdiskScript(layout) });

  writeBytesAt(disk, MBR_ACTIVE_ENTRY, MBR_ACTIVE_ENTRY_OFFSET);
  if (ARCHITECTURES[architecture].hasBios) {
    const [bootImage, coreImage] = [readBootFile("boot.img"), readBootFile("core.img")];
    const sectors = patchBiosBootImages(bootImage, coreImage, startOf("bios"), size("bios"));
    if (!sectors.ok) throw new BuildError(sectors.error.message);
    writeBytesAt(disk, sectors.value.bootCode, 0);
    writeBytesAt(disk, sectors.value.core, startOf("bios"));
  }

  const esp = join(work, "esp");
  rmSync(esp, { force: true });
  writeFileSync(esp, "");
  truncateSync(esp, size("esp"));
  runBuildTool(["mkfs.vfat", "-F", "32", "-n", "CORIUM-ESP", esp]);
  const writeToEsp = (content: Uint8Array | string, name: string): void => {
    writeFileSync(join(work, "content"), content);
    runBuildTool(["mcopy", "-i", esp, join(work, "content"), `::${name}`]);
  };
  for (const directory of ["EFI", "EFI/BOOT", "EFI/debian", "corium"])
    runBuildTool(["mmd", "-i", esp, `::${directory}`]);
  for (const [name, path] of Object.entries(efiProgramPathsOf(architecture)))
    writeToEsp(readBootFile(name), `EFI/${path}`);
  writeToEsp(renderInstalledGrubConfig(architecture), "EFI/debian/grub.cfg");
  writeToEsp(`set installation=${installation}\n`, "corium/id.cfg");
  writeToEsp(encodeInstallationIdEnv(installation), "corium/id.env");
  const fresh = createInitialBootEnv(installation);
  writeToEsp(encodeBootEnv(options.environment?.(fresh) ?? fresh), "corium/env");
  writeFileAt(disk, esp, startOf("esp"));

  const writeSlot = (
    rootHash: string,
    boot: PartitionRole,
    root: PartitionRole,
    label: string,
    number: number,
  ): void => {
    const directory = join(work, "slot");
    rmSync(directory, { recursive: true, force: true });
    mkdirSync(directory);
    copyFileSync(files.vmlinuz, join(directory, "vmlinuz"));
    copyFileSync(files.initrd, join(directory, "initrd"));
    const { version, hashOffsetBytes, args } = options;
    writeFileSync(join(directory, "slot.env"), encodeSlotEnv({ version, rootHash, hashOffsetBytes, args }));
    makeExt4(join(work, "ext4"), size(boot), label, uuid(number), directory);
    writeFileAt(disk, join(work, "ext4"), startOf(boot));
    writeFileAt(disk, files.root, startOf(root));
  };
  writeSlot(options.rootHash, "bootA", "rootA", "corium-boot-a", 3);
  if (options.slotB !== undefined) writeSlot(options.slotB.rootHash, "bootB", "rootB", "corium-boot-b", 4);
  makeExt4(join(work, "ext4"), size("state"), "corium-state", uuid(7));
  writeFileAt(disk, join(work, "ext4"), startOf("state"));
  makeExt4(join(work, "ext4"), size("data"), "corium-data", uuid(8));
  writeFileAt(disk, join(work, "ext4"), startOf("data"));
  rmSync(work, { recursive: true, force: true });
}
