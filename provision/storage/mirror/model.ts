/** The steps that replace one disk of a mirrored system with a blank disk. */
import type { DiskWipeStep, StepTargetDevice } from "../../../disks/model.ts";
import type { StepBase } from "../../../lib/core/step.ts";
import type { InstallerPartitionStep } from "../../install/model.ts";

/** A step that adds each partition to its array and then marks the disk's installation as complete. */
export interface MirrorJoinStep extends StepBase {
  readonly kind: "mirror:join";
  readonly device: StepTargetDevice;
  readonly members: readonly { readonly name: string; readonly arrayUuid: string; readonly partUuid: string }[];
}

/** A step that waits until the rebuild is complete and then makes the disk bootable. */
export interface MirrorRebuildStep extends StepBase {
  readonly kind: "mirror:rebuild";
  readonly device: StepTargetDevice;
  readonly installation: string;
}

export type MirrorStep = MirrorJoinStep | MirrorRebuildStep;
export type SystemDiskReplacementStep = DiskWipeStep | InstallerPartitionStep | MirrorStep;
