/** Renewal: a live system replaces the system of an installed node, and leaves its state and data alone. */
import type { BootEnv, Slot, SlotEnv } from "../../boot/bootenv.ts";
import type { MirroredRole } from "../../boot/uuids.ts";
import type { Disk } from "../../lib/core/disk.ts";
import type { StepBase } from "../../lib/core/step.ts";
import type { ImageSource, LoaderStep, SlotStep, SystemArray } from "../install/model.ts";

/** The release that the live system runs. */
export interface Medium {
  readonly version: string;
  /** As `k0s version` prints it. */
  readonly k0sVersion: string;
  readonly image: ImageSource;
  /** What of its own kernel arguments an installation would take along. */
  readonly args: string;
}

/** The disks of one installed system that are in the machine. */
export interface Installation {
  readonly disks: readonly [Disk, ...Disk[]];
  /** The UUID of the array of its state; absent without a mirror. */
  readonly stateArray?: string;
}

/** What the superblock of one half of an array says. */
export interface Member {
  readonly events: number;
  readonly arrayBytes: number;
  /** A copy onto it was not finished. */
  readonly isJoining: boolean;
  readonly ranAlone: boolean;
}

/** One disk, and the members on it. */
export interface Half {
  readonly disk: Disk;
  readonly members: Readonly<Partial<Record<MirroredRole, Member>>>;
}

/** What the state partition says. A node that is not in service yet has no `runs`. */
export interface NodeRecord {
  readonly name: string;
  readonly installation?: string;
  /** The release that began its last operation, or the later one that it was upgraded to. */
  readonly version?: string;
  readonly runs?: { readonly k0sVersion: string; readonly document: string };
}

export interface SeenDisk extends Half {
  /** The disk has the newest of everything. The others are stale halves of a mirror, and are not written. */
  readonly isCurrent: boolean;
  /** Absent: it can't be read, or is another installation's. */
  readonly env?: BootEnv;
}

/** All that a renewal is decided upon. Finding it out writes nothing. */
export interface Seen {
  readonly id: string;
  readonly isMirrored: boolean;
  readonly disks: readonly SeenDisk[];
  /** What each slot says of itself, where that can be read. */
  readonly slots: Readonly<Partial<Record<Slot, SlotEnv>>>;
  /** The slots that hold the medium's image, whole and on every current disk. */
  readonly fresh: readonly Slot[];
  readonly node: NodeRecord;
}

/** One boot environment onto each ESP, one after the other. */
export interface EnvStep extends StepBase {
  readonly kind: "renew:environment";
  readonly esps: readonly Pick<LoaderStep, "espPartUuid" | "sectorBytes">[];
  readonly env: BootEnv;
  /** The highest of a stale disk. One above it that says the same is as good as `env`. */
  readonly staleGeneration: number;
}

export interface RenewSlotStep extends StepBase {
  readonly kind: "renew:slot";
  /** Run for as long as the slot is written. None without a mirror. */
  readonly arrays: readonly SystemArray[];
  readonly write: SlotStep;
  /** The same slot on each disk by itself, as GRUB reads it. */
  readonly copies: readonly SlotStep[];
}

export type RenewStep = EnvStep | RenewSlotStep | LoaderStep;

export interface RenewalPlan {
  readonly installation: string;
  readonly node: string;
  /** For whoever agrees to it: node, disks, and release from and to. */
  readonly summary: readonly string[];
  readonly steps: readonly RenewStep[];
}
