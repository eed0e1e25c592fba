/** Names the boot loader files that an image ships in /usr/share/corium/boot, and their places on an ESP. */
import { type Architecture, ARCHITECTURES } from "../lib/core/architecture.ts";

export interface EfiProgramNames {
  /** The program that the firmware starts. With the owner's Secure Boot keys, this file is a GRUB. */
  readonly shim: string;
  readonly grub: string;
  readonly mokManager: string;
}

export function efiProgramNamesOf(architecture: Architecture): EfiProgramNames {
  const { efiSuffix } = ARCHITECTURES[architecture];
  return { shim: `shim${efiSuffix}.efi`, grub: `grub${efiSuffix}.efi`, mokManager: `mm${efiSuffix}.efi` };
}

/** The path below `EFI` at which firmware finds a program even without a boot entry in its NVRAM. */
export const removableMediaPathOf = (architecture: Architecture): string =>
  `BOOT/BOOT${ARCHITECTURES[architecture].efiSuffix.toUpperCase()}.EFI`;

/** Maps the name of each UEFI program to its path below `EFI`. */
export function efiProgramPathsOf(architecture: Architecture): Readonly<Record<string, string>> {
  const { shim, grub, mokManager } = efiProgramNamesOf(architecture);
  return { [shim]: removableMediaPathOf(architecture), [grub]: `BOOT/${grub}`, [mokManager]: `BOOT/${mokManager}` };
}

/** Lists the programs that an installation writes to a disk. */
export const listBootloaderFiles = (architecture: Architecture): readonly string[] => [
  ...(ARCHITECTURES[architecture].hasBios ? ["boot.img", "core.img"] : []),
  ...Object.keys(efiProgramPathsOf(architecture)),
];
