import type { DiskIdentity } from "../lib/core/disk.ts";
import type { RenderedFile } from "../lib/core/rendered.ts";
import type { StepBase } from "../lib/core/step.ts";

/** A device in the output of `lsblk --json -b -O`. The same device can appear below several parents. */
export interface LsblkDevice {
  readonly path: string;
  /** Kernel name: `sda`, `md127`, `dm-0`. */
  readonly kernelName: string;
  /** `disk`, `part`, `loop`, `rom`, `mpath`, `raid1`, `lvm`, `crypt`, … */
  readonly type: string;
  readonly sizeBytes: number;
  readonly logicalSectorBytes: number;
  readonly physicalSectorBytes: number;
  readonly transport?: string;
  readonly subsystems: readonly string[];
  readonly serial?: string;
  readonly wwn?: string;
  readonly model?: string;
  readonly isRemovable: boolean;
  readonly isHotplug: boolean;
  readonly isReadOnly: boolean;
  readonly isRotational: boolean;
  readonly mountPoints: readonly string[];
  readonly partitionNumber?: number;
  readonly partUuid?: string;
  readonly partLabel?: string;
  /** The filesystem type that udev cached. Use it for display only, never to decide whether a disk holds data. */
  readonly filesystem?: string;
  readonly label?: string;
  /**
   * The disk sequence number, which increases with every new disk or media change since boot. Requires util-linux 2.39.
   */
  readonly sequence?: string;
  readonly children: readonly LsblkDevice[];
}

/** A signature found by scanning one block device. */
export interface ProbedSignature {
  readonly type: string;
  readonly offsetBytes?: number;
  readonly uuid?: string;
  readonly label?: string;
}

export interface PartitionIdentity {
  readonly partUuid?: string;
  readonly partLabel?: string;
}

/**
 * The device that a step acts on: its path in this boot, and the identity that must be found at that path before
 * anything is destroyed.
 */
export interface StepTargetDevice {
  readonly path: string;
  /** Arrays have no identity, because the UUID in their path identifies them. */
  readonly identity?: DiskIdentity;
}

export interface DiskWipeStep extends StepBase {
  readonly kind: "disk:wipe";
  readonly device: StepTargetDevice;
  readonly destroys: readonly DiskIdentity[];
}

export interface DiskFilesystemStep extends StepBase {
  readonly kind: "disk:filesystem";
  readonly device: StepTargetDevice;
  readonly filesystem: "ext4" | "xfs";
  /** The filesystem UUID, which is chosen at planning time. */
  readonly uuid: string;
  /** The label is set last, so a filesystem that has it is complete. */
  readonly label: string;
  readonly destroys: readonly DiskIdentity[];
}

export interface DiskMountStep extends StepBase {
  readonly kind: "disk:mount";
  readonly point: string;
  readonly uuid: string;
  readonly filesystem: "ext4" | "xfs";
  readonly unit: string;
  /** The mount unit, and the drop-ins for units that depend on it. */
  readonly files: readonly RenderedFile[];
  /** The symlink that enabling the unit creates. */
  readonly wantsLink: string;
  /** If true, the mount point directory is immutable, so it rejects writes while nothing is mounted. */
  readonly isPointImmutable: boolean;
  /** True if the filesystem is directly on an md array, which must be mapped before it is mounted. */
  readonly isOnArray?: boolean;
}

/**
 * Removes a mount that an earlier document created during an unfinished first boot and that the current document no
 * longer has.
 */
export interface DiskUnmountStep extends StepBase {
  readonly kind: "disk:unmount";
  readonly point: string;
  /** The UUID of the filesystem. */
  readonly uuid: string;
  readonly unit: string;
  /** The unit's drop-ins and symlinks. The unit file itself is removed last. */
  readonly files: readonly string[];
  readonly unitPath: string;
}

export type DiskStep = DiskWipeStep | DiskFilesystemStep | DiskMountStep | DiskUnmountStep;
