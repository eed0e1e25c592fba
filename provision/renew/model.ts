/**
 * Types for a renewal, in which a live system replaces the OS of an installed node and leaves its state and data
 * untouched.
 */
import type { BootEnv, BootSlot, SlotEnv } from "../../boot/bootenv.ts";
import type { MirroredPartitionRole } from "../../boot/uuids.ts";
import type { Disk } from "../../lib/core/disk.ts";
import type { StepBase } from "../../lib/core/step.ts";
import type {
  InstallImageSource,
  InstallBootloaderStep,
  InstallerWriteSlotStep,
  SystemArray,
} from "../install/model.ts";

/** The release on the boot media, which the live system runs. */
export interface BootMediaRelease {
  readonly version: string;
  /** The k0s version as `k0s version` prints it. */
  readonly k0sVersion: string;
  readonly image: InstallImageSource;
  /** The live system's kernel arguments that an installation would carry over. */
  readonly args: string;
  /** A warning for each kernel argument of the live system that cannot be carried over. */
  readonly argWarnings?: readonly string[];
}

/** One installed Corium system, as those of its disks that are present in the machine. */
export interface InstalledSystemDisks {
  readonly disks: readonly [Disk, ...Disk[]];
  /** The UUID of the state array. It is absent if the system is not mirrored. */
  readonly stateArray?: string;
}

/** The contents of the superblock of one RAID member. */
export interface RaidMemberSuperblock {
  readonly events: number;
  readonly arrayBytes: number;
  /** True if a rebuild onto this member did not finish. */
  readonly isJoining: boolean;
  readonly ranAlone: boolean;
}

/** One system disk, with the superblocks of the RAID members on it. */
export interface DiskWithRaidMembers {
  readonly disk: Disk;
  readonly members: Readonly<Partial<Record<MirroredPartitionRole, RaidMemberSuperblock>>>;
}

/** The node's details as read from its state partition. `runs` is absent if the node is not in service yet. */
export interface InstalledNodeRecord {
  readonly name: string;
  readonly installation?: string;
  /** The release that started the node's last operation, or the later release that it was upgraded to. */
  readonly version?: string;
  readonly runs?: { readonly k0sVersion: string; readonly document: string };
  /** The slot that the node last recorded as good. */
  readonly goodSlot?: BootSlot;
  /** The slot arguments that most recently failed their trial boot. */
  readonly failedKernelArgs?: string;
  /** Present if the partition is encrypted. If the TPM did not unlock it, only the node's name is known. */
  readonly encryption?: "unlocked" | "locked";
}

export interface InspectedDisk extends DiskWithRaidMembers {
  /**
   * True if the disk has the newest copy of every array. Other disks are stale halves of a mirror and are not written.
   */
  readonly isCurrent: boolean;
  /** The disk's boot environment. It is absent if it is unreadable or belongs to another installation. */
  readonly env?: BootEnv;
}

/** Everything that a renewal is planned from. Collecting it writes nothing. */
export interface InstallationInspection {
  readonly id: string;
  readonly isMirrored: boolean;
  readonly disks: readonly InspectedDisk[];
  /** The `slot.env` of each slot for which it could be read. */
  readonly slots: Readonly<Partial<Record<BootSlot, SlotEnv>>>;
  /** The slots that already hold a complete copy of the boot media's image on every current disk. */
  readonly fresh: readonly BootSlot[];
  readonly node: InstalledNodeRecord;
}

/** A step that writes the same boot environment to each ESP in turn. */
export interface WriteBootEnvStep extends StepBase {
  readonly kind: "renew:environment";
  readonly esps: readonly Pick<InstallBootloaderStep, "espPartUuid" | "sectorBytes">[];
  readonly env: BootEnv;
  /**
   * The highest generation on any stale disk. An existing environment that is newer than this and has the same contents
   * is as good as `env`.
   */
  readonly staleGeneration: number;
}

export interface RenewSlotStep extends StepBase {
  readonly kind: "renew:slot";
  /** The arrays that run while the slot is written. The list is empty without a mirror. */
  readonly arrays: readonly SystemArray[];
  readonly write: InstallerWriteSlotStep;
  /** The same slot on each individual disk, which is how GRUB reads it. */
  readonly copies: readonly InstallerWriteSlotStep[];
}

export type OsRenewalStep = WriteBootEnvStep | RenewSlotStep | InstallBootloaderStep;

export interface OsRenewalPlan {
  readonly installation: string;
  readonly node: string;
  /** The lines shown to the operator for confirmation: the node, its disks, and the old and new release. */
  readonly summary: readonly string[];
  readonly steps: readonly OsRenewalStep[];
}
