/**
 * Prepares GRUB's BIOS boot code for a GPT disk without grub-install. boot.img goes into the first 440 bytes of the
 * disk and is patched with the location of core.img. core.img goes into the BIOS boot partition and is patched with the
 * location of its own second sector. The offsets come from GRUB's include/grub/i386/pc/boot.h; `util/setup.c` does the
 * same.
 */
import { fail } from "../lib/core/app-error.ts";
import type { AppError } from "../lib/core/app-error.ts";
import { ok } from "../lib/core/result.ts";
import type { Result } from "../lib/core/result.ts";

/**
 * The size of the boot code in the MBR. The disk signature and partition table follow it and must not be overwritten.
 */
export const MBR_BOOT_CODE_BYTES = 440;

/** The offset of the MBR's second partition entry. The first entry protects the GPT. */
export const MBR_ACTIVE_ENTRY_OFFSET = 462;
/**
 * An MBR entry of type 0 (unused) that covers sector 0 and has the active flag. Some BIOSes skip a disk without that flag,
 * and some UEFI firmware ignores a GPT whose protective entry has it. xorrisofs(1) solves this in the same way with
 * `--mbr-force-bootable`.
 */
export const MBR_ACTIVE_ENTRY = Uint8Array.of(0x80, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0, 1, 0, 0, 0);

const SECTOR_BYTES = 512;
/** The offset at which the boot code stores the number of core.img's first sector, as eight bytes. */
export const GRUB_KERNEL_SECTOR_OFFSET = 0x5c;
const BOOT_DRIVE_CHECK_OFFSET = 0x66;
/** The first entry (12 bytes) of diskboot's block list lies at the very end of its sector. */
const FIRST_BLOCK_OFFSET = SECTOR_BYTES - 12;

export interface BiosBootImages {
  /** The patched boot.img, to be written at byte 0 of the disk. */
  readonly bootCode: Uint8Array;
  /** The patched core.img, to be written at the sector that the boot code points to. */
  readonly core: Uint8Array;
}

/**
 * Returns copies of boot.img and core.img that are patched for core.img at `biosStartBytes`, in partition 1. GRUB
 * counts in 512-byte BIOS sectors. A BIOS that presents 4096-byte sectors cannot run this code, so such a machine boots
 * by UEFI.
 */
export function patchBiosBootImages(
  bootImage: Uint8Array,
  coreImage: Uint8Array,
  biosStartBytes: number,
  biosSizeBytes: number,
): Result<BiosBootImages, AppError> {
  if (bootImage.length !== SECTOR_BYTES) return fail("loader", `boot.img is ${bootImage.length} bytes, expected 512`);
  if (coreImage.length > biosSizeBytes) {
    return fail(
      "loader",
      `core.img (${coreImage.length} bytes) does not fit in the BIOS boot partition (${biosSizeBytes} bytes)`,
    );
  }
  const firstSector = BigInt(biosStartBytes / SECTOR_BYTES);
  const bootCode = bootImage.slice(0, MBR_BOOT_CODE_BYTES);
  const bootView = new DataView(bootCode.buffer);
  bootView.setBigUint64(GRUB_KERNEL_SECTOR_OFFSET, firstSector, true);
  // Replace a jump with two NOPs, because some BIOSes pass a wrong drive number (util/setup.c, "buggy BIOSes").
  bootView.setUint16(BOOT_DRIVE_CHECK_OFFSET, 0x9090, true);
  const core = coreImage.slice();
  new DataView(core.buffer).setBigUint64(FIRST_BLOCK_OFFSET, firstSector + 1n, true);
  return ok({ bootCode, core });
}
