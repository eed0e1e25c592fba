import type { RaidLevel } from "../config/document.ts";
import type { DiskIdentity } from "../lib/core/disk.ts";
import type { RenderedFile } from "../lib/core/rendered.ts";
import type { StepBase } from "../lib/core/step.ts";

/** An array member in a step: its device path in this boot, and the identity of the disk that must be at that path. */
export interface RaidMember {
  readonly path: string;
  readonly identity: DiskIdentity;
}

export interface RaidCreateStep extends StepBase {
  readonly kind: "raid:create";
  readonly name: string;
  readonly level: RaidLevel;
  /** The array UUID in mdadm's colon-separated format, chosen at planning time. */
  readonly uuid: string;
  /** The members, in the order the document declares them. */
  readonly members: readonly RaidMember[];
  readonly spares: readonly RaidMember[];
  readonly destroys: readonly DiskIdentity[];
}

/** Starts an existing array. */
export interface RaidAssembleStep extends StepBase {
  readonly kind: "raid:assemble";
  readonly name: string;
  readonly uuid: string;
  readonly members: readonly RaidMember[];
}

/** Records the array so that later boots assemble it. Unrecorded arrays are never assembled. */
export interface RaidConfigStep extends StepBase {
  readonly kind: "raid:config";
  readonly files: readonly RenderedFile[];
}

/** Adds a disk to a running array. */
export interface RaidAddStep extends StepBase {
  readonly kind: "raid:add";
  readonly name: string;
  readonly uuid: string;
  readonly member: RaidMember;
  readonly destroys: readonly DiskIdentity[];
}

/** Waits until the rebuild finishes and the array no longer needs the old member. */
export interface RaidRebuildStep extends StepBase {
  readonly kind: "raid:rebuild";
  readonly name: string;
  readonly uuid: string;
  readonly member: RaidMember;
  /** The disk being replaced, if it is still present. */
  readonly leaving?: RaidMember;
}

/** Erases the md superblock from a disk that has left the array. */
export interface RaidZeroSuperblockStep extends StepBase {
  readonly kind: "raid:retire";
  readonly name: string;
  readonly uuid: string;
  readonly member: RaidMember;
  readonly destroys: readonly DiskIdentity[];
}

export type RaidReplaceStep = RaidAddStep | RaidRebuildStep | RaidZeroSuperblockStep;

export type RaidStep = RaidCreateStep | RaidAssembleStep | RaidConfigStep;

/** The parsed output of `mdadm --detail --export`. */
export interface MdadmArrayDetail {
  readonly uuid?: string;
  /** The array name without the homehost prefix. */
  readonly name?: string;
  readonly level?: string;
  readonly expected?: number;
  /** Members with a role number, in role order, then spares. */
  readonly members: readonly { readonly path: string; readonly role: number | "spare" }[];
}

/** One array of `/proc/mdstat`. */
export interface MdstatArray {
  /** The kernel name, for example `md127`. */
  readonly device: string;
  readonly isActive: boolean;
  /** True if the array is started but has too few working members, so every write fails. */
  readonly isBroken: boolean;
  readonly isReadOnly: boolean;
  /** True until the first write. Every array starts in this state. */
  readonly isAutoReadOnly: boolean;
  readonly level?: string;
  readonly members: readonly { readonly device: string; readonly isFailed: boolean; readonly isSpare: boolean }[];
  readonly expected?: number;
  readonly active?: number;
  readonly action?: "recovery" | "resync" | "reshape" | "check";
  readonly progressPercent?: number;
}
