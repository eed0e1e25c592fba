/** Builds the boot media: the hybrid ISO and the PXE files. */
import { copyFileSync, cpSync, linkSync, mkdirSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { efiProgramPathsOf, listBootloaderFiles, removableMediaPathOf } from "../../boot/loader-files.ts";
import { ARCHITECTURE_FILE, BIOS_DISK_FINDER, LOADER_DIRECTORY } from "../../cctl/netboot/model.ts";
import { ARCHITECTURES } from "../../lib/core/architecture.ts";
import { renderMediaEarlyGrubConfig, renderMediaGrubConfig } from "../grub-media.ts";
import { renderIpxeScript } from "../ipxe.ts";
import { buildEmbeddedConfigCpio } from "../baked.ts";
import type { BootFilesArtifact } from "./initrd.ts";
import type { RootImage } from "./image.ts";
import type { IpxeArtifact } from "./ipxe.ts";
import { runBuildTool } from "./run.ts";
import type { VerifiedBootFiles } from "./verified-boot.ts";

export interface BootMediaOptions {
  readonly repository: string;
  readonly cache: string;
  readonly work: string;
  readonly version: string;
  readonly epoch: number;
  /** A document to embed. It is added as an extra initramfs segment, so that the root image stays unchanged. */
  readonly baked?: string;
  /** Extra kernel arguments for the live system. They go in the same place where a user would add them. */
  readonly args?: string;
  readonly verified?: VerifiedBootFiles;
}

export function hardLinkOrCopy(from: string, to: string): void {
  rmSync(to, { force: true });
  try {
    linkSync(from, to);
  } catch {
    copyFileSync(from, to);
  }
}

/** Builds a FAT image with the boot loaders at the paths where firmware looks on removable media. */
function buildEspImage(boot: BootFilesArtifact, path: string, config: string, options: BootMediaOptions): void {
  const env = { SOURCE_DATE_EPOCH: String(options.epoch), MTOOLS_SKIP_CHECK: "1" };
  writeFileSync(path, "");
  truncateSync(path, 8 * 1024 * 1024);
  runBuildTool(["mkfs.vfat", "-n", "CORIUM-EFI", "-i", "c0000001", "--invariant", path], { env });
  for (const directory of ["::EFI", "::EFI/BOOT", "::EFI/debian"])
    runBuildTool(["mmd", "-i", path, directory], { env });
  if (options.verified !== undefined) {
    const target = `::EFI/${removableMediaPathOf(boot.architecture)}`;
    return void runBuildTool(["mcopy", "-i", path, options.verified.mediaLoader, target], { env });
  }
  writeFileSync(`${path}.cfg`, config);
  for (const [name, target] of Object.entries(efiProgramPathsOf(boot.architecture))) {
    runBuildTool(["mcopy", "-i", path, join(boot.directory, name), `::EFI/${target}`], { env });
  }
  runBuildTool(["mcopy", "-i", path, `${path}.cfg`, "::EFI/debian/grub.cfg"], { env });
}

/** Returns the options with which xorriso makes an ISO boot through a BIOS, from a CD and from a USB drive. */
const listBiosBootOptions = (boot: BootFilesArtifact): readonly string[] => [
  "--grub2-mbr",
  join(boot.directory, "boot_hybrid.img"),
  // Some BIOSes skip a USB drive whose MBR has no active partition.
  "--mbr-force-bootable",
  "-b",
  "boot/grub/eltorito.img",
  "-no-emul-boot",
  "-boot-load-size",
  "4",
  "-boot-info-table",
  "--grub2-boot-info",
  "-eltorito-alt-boot",
];

export function buildIso(boot: BootFilesArtifact, image: RootImage, iso: string, options: BootMediaOptions): void {
  const { architecture } = boot;
  const { hasBios } = ARCHITECTURES[architecture];
  const tree = join(options.work, "iso");
  rmSync(tree, { recursive: true, force: true });
  mkdirSync(join(tree, "corium/id"), { recursive: true });
  mkdirSync(join(tree, "boot/grub"), { recursive: true });
  writeFileSync(join(tree, "corium/id", image.rootHash.slice(0, 32)), "");
  // Under UEFI, GRUB's root is the CD when booted through El Torito and the FAT partition when booted from USB, so both
  // get the early config.
  const early = renderMediaEarlyGrubConfig(image.rootHash);
  mkdirSync(join(tree, "EFI/debian"), { recursive: true });
  writeFileSync(join(tree, "EFI/debian/grub.cfg"), early);
  const config = renderMediaGrubConfig({ ...image, architecture, version: options.version });
  writeFileSync(join(tree, "boot/grub/grub.cfg"), config);
  hardLinkOrCopy(join(boot.directory, "vmlinuz"), join(tree, "corium/vmlinuz"));
  hardLinkOrCopy(join(boot.directory, "initrd"), join(tree, "corium/initrd"));
  hardLinkOrCopy(image.file, join(tree, "corium/root.img"));
  if (options.baked !== undefined)
    writeFileSync(join(tree, "corium/baked.img"), buildEmbeddedConfigCpio(options.baked));
  if (options.args !== undefined) writeFileSync(join(tree, "corium/args"), `args="${options.args}"\n`);
  for (const file of options.verified?.signatures ?? []) hardLinkOrCopy(file, join(tree, "corium", basename(file)));

  if (hasBios) hardLinkOrCopy(join(boot.directory, "eltorito.img"), join(tree, "boot/grub/eltorito.img"));
  const esp = join(options.work, "esp.img");
  buildEspImage(boot, esp, early, options);

  // Reset the timestamps, or the ISO would record the time of this build. This also touches files hard-linked into the
  // cache, which is harmless.
  runBuildTool(["find", tree, "-exec", "touch", "--no-dereference", "--date", `@${options.epoch}`, "{}", "+"]);
  runBuildTool(
    [
      "xorriso",
      "-as",
      "mkisofs",
      "-quiet",
      "-V",
      "CORIUM",
      "-R",
      "-o",
      iso,
      "--protective-msdos-label",
      "-partition_offset",
      "16",
      "-append_partition",
      "2",
      "c12a7328-f81f-11d2-ba4b-00a0c93ec93b",
      esp,
      "-appended_part_as_gpt",
      "-c",
      "boot/grub/boot.cat",
      ...(hasBios ? listBiosBootOptions(boot) : []),
      "-e",
      "--interval:appended_partition_2:all::",
      "-no-emul-boot",
      tree,
    ],
    { env: { SOURCE_DATE_EPOCH: String(options.epoch) } },
  );
  rmSync(tree, { recursive: true, force: true });
}

export function buildPxeFiles(
  { boot, image, ipxe }: { readonly boot: BootFilesArtifact; readonly image: RootImage; readonly ipxe: IpxeArtifact },
  directory: string,
  options: BootMediaOptions,
): void {
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { recursive: true });
  const { architecture } = boot;
  const biosFiles = ARCHITECTURES[architecture].hasBios ? [BIOS_DISK_FINDER] : [];
  for (const name of ["vmlinuz", "initrd", "initrd-net", ...biosFiles])
    hardLinkOrCopy(join(boot.directory, name), join(directory, name));
  hardLinkOrCopy(image.file, join(directory, "root.squashfs"));
  cpSync(ipxe.directory, join(directory, LOADER_DIRECTORY), { recursive: true });
  writeFileSync(join(directory, ARCHITECTURE_FILE), `${architecture}\n`);
  const isBaked = options.baked !== undefined;
  if (options.baked !== undefined) writeFileSync(join(directory, "baked.img"), buildEmbeddedConfigCpio(options.baked));
  const { version, args = "" } = options;
  writeFileSync(join(directory, "boot.ipxe"), renderIpxeScript({ ...image, architecture, version, isBaked, args }));
}

/**
 * Exports the bootloader files that an installation writes to disk, for tools and tests outside the image. They cannot
 * use the cache, which evicts old entries.
 */
export function exportBootloaderFiles(boot: BootFilesArtifact, directory: string): string {
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { recursive: true });
  for (const name of listBootloaderFiles(boot.architecture))
    hardLinkOrCopy(join(boot.directory, name), join(directory, name));
  return directory;
}
