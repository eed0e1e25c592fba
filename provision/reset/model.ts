/** Types for a reset: the request as it is stored across reboots, and the steps that belong to no other module. */
import type { DiskWipeStep } from "../../disks/model.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { DiskIdentity } from "../../lib/core/disk.ts";
import type { Result } from "../../lib/core/result.ts";
import type { StepBase } from "../../lib/core/step.ts";

/**
 * The contents of `/var/lib/corium/reset.json`, which is written before a reset does anything and removed when it has
 * finished.
 */
export interface ResetIntent {
  readonly version: 1;
  /** If true, the node's own data disks are wiped. Otherwise they are kept. */
  readonly isWipingDisks: boolean;
  /** Set if the volumes in this directory on the system disk are erased. The document may be gone by then. */
  readonly wipedVolumesDirectory?: string;
  /** If true, the reset may destroy the cluster or break its quorum. */
  readonly mayDestroyCluster: boolean;
  /**
   * Set if the disk is a clone of another machine's. The cluster is then left untouched, and the machine-id is erased
   * too.
   */
  readonly isClone?: true;
  /** Set if the claim, the revocations and the API key pair are to survive. */
  readonly isKeepingClaim?: true;
  readonly requestedAtMs: number;
  /** A description of who requested the reset, for the event that remains afterwards. */
  readonly requestedBy: string;
  /** The id of the reset's operation in the database, for as long as the database exists. */
  readonly operation?: string;
  /** Set if the reset cordoned the node. The node is uncordoned again if the reset is abandoned. */
  readonly isCordoning?: true;
  /**
   * Set once etcd has been told that this member is leaving. Afterwards etcd cannot be asked whether it received that.
   */
  readonly isLeaving?: true;
  /** The number of reboots so far because something was still in use. */
  readonly restarts: number;
}

/** A step that drains the node before the point of no return, so that its cluster keeps running without it. */
export interface ResetDrainStep extends StepBase {
  readonly kind: "reset:drain";
  readonly node: string;
}

export interface ResetLeaveClusterStep extends StepBase {
  readonly kind: "reset:leave";
  /** The name of the Node object. It is absent if the controller has no kubelet. */
  readonly node?: string;
  readonly member: string;
}

/** A step that stops k0s and every pod. */
export interface ResetStopK0sStep extends StepBase {
  readonly kind: "reset:stop";
}

/** A step that unmounts everything that k0s or this node's document mounted. */
export interface ResetUnmountStep extends StepBase {
  readonly kind: "reset:unmount";
}

export interface ResetK0sStep extends StepBase {
  readonly kind: "reset:k0s";
}

/** A volume or named directory that a rehearsal has created. */
export interface RehearsalDirectory {
  /** NAMESPACE/CLAIM, or the path. */
  readonly name: string;
  readonly path: string;
  /** The directory and what belongs to it, in the order of their deletion. */
  readonly deletes: readonly string[];
}

export interface ResetRehearsalStep extends StepBase {
  readonly kind: "reset:rehearsal";
  readonly paths: readonly string[];
}

/** A step that deletes the volumes in a directory on the system disk, and discards the freed blocks. */
export interface ResetWipeVolumesStep extends StepBase {
  readonly kind: "reset:volumes";
  readonly directory: string;
}

/**
 * A step that erases what wiping the disks would leave inside one of the node's arrays or volumes, above all LUKS key
 * slots.
 */
export interface ResetWipeHeadersStep extends StepBase {
  readonly kind: "reset:scrub";
  readonly path: string;
  /** The name and UUID of the encrypted volume, if the target is one. */
  readonly volume?: { readonly name: string; readonly uuid: string };
  readonly destroys: readonly DiskIdentity[];
}

/**
 * A step that removes the overlay, units, timers, keys and the persistent part of /etc, including document source 1.
 * It removes the API's own key too, unless the claim is kept.
 */
export interface ResetRemoveFilesStep extends StepBase {
  readonly kind: "reset:files";
}

/** A step that erases the database and then the bootstrap marker. */
export interface ResetEraseDatabaseStep extends StepBase {
  readonly kind: "reset:state";
}

export type ClusterExitStep = ResetDrainStep | ResetLeaveClusterStep;
export type ResetErasePhaseStep =
  | ResetStopK0sStep
  | ResetUnmountStep
  | ResetK0sStep
  | ResetRehearsalStep
  | ResetWipeVolumesStep
  | ResetWipeHeadersStep
  | DiskWipeStep
  | ResetRemoveFilesStep
  | ResetEraseDatabaseStep;

/** This node's membership in its cluster, as far as the node itself can determine it. */
export type ClusterMembership =
  /** k0s was never installed, or erasing has already started. */
  | { readonly kind: "none" }
  /** This node is a clone, so the cluster membership belongs to the original machine. */
  | { readonly kind: "clone" }
  | { readonly kind: "worker" }
  | { readonly kind: "last" }
  /** etcd no longer lists this node. */
  | { readonly kind: "gone" }
  /** etcd does not respond; `reason` says why. With `hasLostAddress`, starting k0s cannot help. */
  | { readonly kind: "silent"; readonly reason: string; readonly hasLostAddress?: true }
  | {
      readonly kind: "member";
      readonly member: string;
      readonly others: readonly { readonly name: string; readonly isReachable: boolean }[];
    };

/** Gives the reset steps access to the node's stored records, as opposed to the machine itself. */
export interface ResetStepDependencies {
  readonly isClone: boolean;
  readonly isKeepingClaim: boolean;
  /** Reports a warning to the journal and the operation. */
  readonly warn: (message: string) => void;
  /** Durably records that this reset is cordoning the node. */
  readonly noteCordoning: () => Promise<Result<void, AppError>>;
  /** Durably records that etcd may have been told that this member is leaving. */
  readonly noteLeaving: () => Promise<Result<void, AppError>>;
  readonly hasStartedLeaving: () => boolean;
  /**
   * Returns true once the records are erased. The daemons are stopped by then, so nothing writes to the records any
   * more.
   */
  readonly isErased: () => boolean;
  readonly erase: () => Result<void, AppError>;
}
