/** Builds GRUB's images for machines that boot through a BIOS. */
import { cpSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { MBR_BOOT_CODE_BYTES } from "../../boot/loader.ts";
import { BIOS_DISK_FINDER } from "../../cctl/netboot/model.ts";
import { installedGrubPrefix } from "../grub-installed.ts";
import { renderDiskFinderGrubConfig } from "../grub-media.ts";
import { GRUB_BIOS_MODULES } from "../grub.ts";
import { runInChroot } from "./base.ts";

/** Builds a disk image that holds only GRUB. Unpatched, the boot sector loads the core image from the next sectors. */
function buildDiskFinderImage(root: string): Uint8Array {
  writeFileSync(join(root, "grub.cfg"), renderDiskFinderGrubConfig());
  runInChroot(root, ["tar", "--create", "--file=/memdisk.tar", "--mtime=@0", "--mode=644", "grub.cfg"]);
  const options = ["-O", "i386-pc", "-m", "/memdisk.tar", "-p", "(memdisk)", "-o", "/core.img"];
  runInChroot(root, ["grub-mkimage", ...options, ...GRUB_BIOS_MODULES, "memdisk", "tar"]);
  // boot.img has floppy code where the partition table belongs. It is cleared, or iPXE would read it as a disk geometry.
  const bootSector = readFileSync(join(root, "usr/lib/grub/i386-pc/boot.img")).fill(0, MBR_BOOT_CODE_BYTES, 510);
  // Without a partition table iPXE assumes 255 heads and 63 sectors, and cannot read a disk of less than one cylinder.
  return Buffer.concat([bootSector, readFileSync(join(root, "core.img"))], 8 * 1024 * 1024);
}

/** grub-mkimage and the GRUB modules must have the same version, so it runs inside the Debian tree at `root`. */
export function writeBiosImages(root: string, target: string): void {
  for (const name of ["boot.img", "boot_hybrid.img"])
    cpSync(join(root, "usr/lib/grub/i386-pc", name), join(target, name));
  for (const [name, format, prefix] of [
    ["core.img", "i386-pc", installedGrubPrefix],
    // With no device in its prefix, GRUB uses the device that the BIOS booted from, whether CD or USB drive.
    ["eltorito.img", "i386-pc-eltorito", "/boot/grub"],
  ] as const) {
    runInChroot(root, ["grub-mkimage", "-O", format, "-p", prefix, "-o", "/core.img", ...GRUB_BIOS_MODULES]);
    renameSync(join(root, "core.img"), join(target, name));
  }
  writeFileSync(join(target, BIOS_DISK_FINDER), buildDiskFinderImage(root));
}
