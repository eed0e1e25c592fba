/** Types for the two disks of a mirrored system and the kernel's current view of their RAID arrays. */
import type { MirroredPartitionRole } from "../uuids.ts";

/**
 * The state of a RAID member. `joining` means that data is being copied onto it. `gone` means that its device has
 * disappeared, which an idle array does not notice by itself. `faulty` means that it failed and the kernel ejected it.
 */
export type MirrorMemberState = "in-sync" | "joining" | "gone" | "faulty";

export interface MirrorMember {
  /** The kernel name of the partition, such as `vda5`. */
  readonly kernelName: string;
  readonly state: MirrorMemberState;
}

export interface MirrorArray {
  readonly role: MirroredPartitionRole;
  /** The array's device path, such as `/dev/md127`. */
  readonly path: string;
  /** True from assembly until the first write to the array. In this state the kernel does not rebuild members. */
  readonly isAutoReadOnly: boolean;
  readonly members: readonly MirrorMember[];
}

/** A disk with Corium's partition table, whether or not its partitions are members of the arrays. */
export interface MirrorDisk {
  readonly path: string;
  /** Device paths such as `/dev/vda2`, keyed by partition number. */
  readonly partitions: ReadonlyMap<number, string>;
  readonly espPartUuid: string;
  readonly sectorBytes: number;
  /** True if every array has a fully synced member on this disk. Only then may the disk's ESP be written. */
  readonly isInSync: boolean;
  /** The roles of the arrays that have no member on this disk. */
  readonly missingRoles: readonly MirroredPartitionRole[];
}

export interface SystemMirror {
  readonly arrays: readonly MirrorArray[];
  readonly disks: readonly MirrorDisk[];
}

/** The number of disks in a complete system mirror. */
export const MIRROR_DISK_COUNT = 2;
