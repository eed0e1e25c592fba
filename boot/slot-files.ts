/** The files on a slot's boot partition. */

export const KERNEL_FILES = ["vmlinuz", "initrd"] as const;

/** An image with the owner's Secure Boot keys has a signature for each of these, and its GRUB loads none without it. */
export const SIGNED_SLOT_FILES = [...KERNEL_FILES, "slot.env"] as const;

/** Lists the files that are copied from the boot media or the upgrade bundle. The node writes `slot.env` itself. */
export const listCopiedSlotFiles = (image: { readonly signedKernelArgs?: string | undefined }): readonly string[] => [
  ...KERNEL_FILES,
  ...(image.signedKernelArgs === undefined ? [] : SIGNED_SLOT_FILES.map((name) => `${name}.sig`)),
];
