/**
 * The steps that install Corium on a disk. Everything they create identifies itself, because a live system remembers
 * nothing across reboots.
 */
import type { BootSlot } from "../../boot/bootenv.ts";
import type { DiskLayout } from "../../boot/layout.ts";
import type { DiskIdentity } from "../../lib/core/disk.ts";
import type { StepBase } from "../../lib/core/step.ts";
import type { DiskWipeStep, StepTargetDevice } from "../../disks/model.ts";
import type { SystemVolumeDevices } from "../../luks/system/model.ts";
import type { ImageBundle } from "../../lib/images/bundle.ts";

/** The location and properties of the OS image that the live system installs. */
export interface InstallImageSource {
  /** This directory holds `root.img` (squashfs with its dm-verity tree), `vmlinuz` and `initrd`. */
  readonly directory: string;
  readonly rootBytes: number;
  readonly rootHash: string;
  readonly hashOffsetBytes: number;
  /** Present if the image has the owner's Secure Boot keys. Its slot boots with these kernel arguments or not at all. */
  readonly signedKernelArgs?: string;
}

export interface InstallerPartitionStep extends StepBase {
  readonly kind: "install:partition";
  readonly device: StepTargetDevice;
  readonly layout: DiskLayout;
  readonly destroys: readonly DiskIdentity[];
}

/** One RAID 1 array of a mirrored system. */
export interface SystemArray {
  readonly name: string;
  /** The array's UUID in mdadm's notation: four groups of eight hex digits, separated by colons. */
  readonly uuid: string;
  /** The PARTUUIDs of the members, starting with the one on the first disk. */
  readonly members: readonly string[];
}

export interface InstallerCreateArraysStep extends StepBase {
  readonly kind: "install:arrays";
  readonly arrays: readonly SystemArray[];
}

export interface InstallerWriteSlotStep extends StepBase {
  readonly kind: "install:slot";
  readonly slot: BootSlot;
  readonly image: InstallImageSource;
  /** The path of the root partition, or of its array on a mirrored system. */
  readonly rootPath: string;
  readonly bootPath: string;
  /** The UUID of the filesystem that holds the kernel and initramfs. */
  readonly bootUuid: string;
  /** The contents of `slot.env`, which are all printable characters. */
  readonly slotEnv: string;
}

export interface InstallBootloaderStep extends StepBase {
  readonly kind: "install:loader";
  readonly device: StepTargetDevice;
  readonly biosPartUuid: string;
  readonly biosStartBytes: number;
  readonly biosSizeBytes: number;
  readonly espPartUuid: string;
  readonly sectorBytes: number;
  readonly installation: string;
}

/** The recovery key is not part of this step, because steps are stored. */
export interface InstallerEncryptStep extends StepBase {
  readonly kind: "install:encrypt";
  readonly devices: SystemVolumeDevices;
}

export interface InstallerCloseVolumesStep extends StepBase {
  readonly kind: "install:close";
  readonly devices: SystemVolumeDevices;
}

export interface SystemFilesystem {
  readonly path: string;
  readonly uuid: string;
  readonly label: string;
}

export interface InstallerFilesystemsStep extends StepBase {
  readonly kind: "install:state";
  readonly filesystems: readonly SystemFilesystem[];
}

export interface InstallerCopyImagesStep extends StepBase {
  readonly kind: "install:images";
  readonly dataPath: string;
  readonly bundles: readonly (ImageBundle & { readonly seed: string })[];
}

export interface InstallerWriteDocumentStep extends StepBase {
  readonly kind: "install:document";
  readonly statePath: string;
  /** On an encrypted system, the device whose LUKS header gets the unlock record. */
  readonly stateHeaderPath?: string;
  readonly installation: string;
  /** The hash of the document to copy, used to check whether the disk already has it. */
  readonly documentSha256: string;
}

export interface MakeBootableStep extends StepBase {
  readonly kind: "install:boot";
  readonly disks: readonly { readonly device: StepTargetDevice; readonly espPartUuid: string }[];
  readonly installation: string;
}

export type InstallStep =
  | DiskWipeStep
  | InstallerPartitionStep
  | InstallerCreateArraysStep
  | InstallerWriteSlotStep
  | InstallBootloaderStep
  | InstallerEncryptStep
  | InstallerFilesystemsStep
  | InstallerCopyImagesStep
  | InstallerWriteDocumentStep
  | InstallerCloseVolumesStep
  | MakeBootableStep;
