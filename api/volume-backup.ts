/** API types for the backups of volumes. */
import type { KeptVolume } from "../k0s/volumes/keep/model.ts";

/** A complete copy of a volume or directory. */
export interface VolumeCopy {
  /** The ID of the restic snapshot. */
  readonly snapshot: string;
  readonly at: string;
  readonly sizeBytes: number;
  /** With `paused`, the copy is from one point in time. */
  readonly consistency: "live" | "paused";
}

export interface BackedUpVolume {
  /** `NAMESPACE/CLAIM`, or an entry of `backup.volumes.directories`. */
  readonly name: string;
  readonly path: string;
  /** The last good copy in this node's repository. Absent if there is none. */
  readonly good?: VolumeCopy;
  /** How long the last run paused the pods. */
  readonly pausedMs?: number;
  /** Why the last run could not make a local copy first, so that the pause included the upload. */
  readonly stagingProblem?: string;
  /** True if the last run found no files, and therefore made no copy. */
  readonly isEmpty?: boolean;
  /** True if `backup.volumes.exclude` leaves it out. */
  readonly isExcluded?: boolean;
  /** What deserves attention although the backup works, such as a sharp drop in size. */
  readonly warnings?: readonly string[];
  /** Why the last run failed to copy it. */
  readonly problem?: string;
}

/** A claim that is bound to the node but has no directory on it. */
export interface MissingVolume {
  /** `NAMESPACE/CLAIM`. */
  readonly name: string;
  readonly path: string;
  /** Says so, and how to go on. */
  readonly problem: string;
}

/** A finished backup or check. */
export interface VolumeBackupOutcome {
  readonly id: string;
  /** When it started. */
  readonly at: string;
  /** Present if it failed. */
  readonly problem?: string;
}

/** A finished copy of some volumes. */
export interface VolumeCopyOutcome extends VolumeBackupOutcome {
  /** The volumes as that run left them. Empty if it failed. */
  readonly volumes: readonly BackedUpVolume[];
}

/** The other machines that had the node's volumes and still claim them, as the node's last run found them. */
export interface RivalMachines {
  /** Present if another machine has taken the volumes over. `file` is the record of that at the destination. */
  readonly replacedBy?: { readonly at: string; readonly file: string };
  /** The repositories of machines that this one replaced, and that have made a backup since its previous one. */
  readonly staleRepositories?: readonly string[];
}

/** The node's volumes and their backups, as `volumeBackup` in `GET /v1/node`. */
export interface VolumeBackupStatus {
  /** In UTC unless it names a zone. Absent if the node's document does not back up volumes. */
  readonly schedule?: string;
  /** Present with `schedule`, except on 0.2.2. */
  readonly makesSafetyCopies?: true;
  /** When the backup after the last one is due. This time may be in the past. */
  readonly due?: string;
  /** The node's repository in restic's notation, once it exists. */
  readonly repository?: string;
  /** The public keys to which the repository's password was last encrypted. */
  readonly recipients?: readonly string[];
  readonly volumes: readonly BackedUpVolume[];
  /** Absent if no claim is known to lack its directory. */
  readonly missing?: readonly MissingVolume[];
  readonly lastBackup?: VolumeBackupOutcome;
  /** When a backup started that is still running or was interrupted. */
  readonly unfinishedSince?: string;
  readonly lastCheck?: VolumeBackupOutcome;
  readonly rivals?: RivalMachines;
  /** Present if the last backup failed, one is overdue, a check found damage, or the volumes cannot be listed. */
  readonly problem?: string;
}

/** The data of a deleted claim, which its node keeps for seven days. */
export interface DeletedVolume {
  /** A restore takes this in place of a snapshot's ID. */
  readonly id: string;
  /** The former claim, as `NAMESPACE/CLAIM`. */
  readonly name: string;
  /** Where the data is now. */
  readonly path: string;
  readonly deletedAt: string;
  /** Only the time in which the node runs counts. */
  readonly remainingHours: number;
  readonly sizeBytes?: number;
}

/** The response of `GET /v1/volume-backup`. */
export interface VolumeBackupAnswer extends VolumeBackupStatus {
  /** True while a backup, a copy or a check runs. */
  readonly isRunning: boolean;
  readonly lastCopy?: VolumeCopyOutcome;
  /** Those of `volumes` whose claim an add-on's change has removed. Absent while Kubernetes does not respond. */
  readonly kept?: readonly KeptVolume[];
  /** The data of deleted claims, oldest first. It is not backed up. */
  readonly deleted?: readonly DeletedVolume[];
}

/** The request body of `POST /v1/volume-backup`. */
export interface VolumeBackupBody {
  readonly task: "backup" | "check" | "copy";
  /** Required for a `copy`, and only for it. */
  readonly copy?: VolumeCopySelection | undefined;
}

/** What a `copy` covers. Its snapshots do not count towards `backup.volumes.keep`. */
export interface VolumeCopySelection {
  /** The directories of the volumes. */
  readonly paths: readonly string[];
  /** The earlier snapshots that must not expire. They and the new ones are kept until the next copy omits them. */
  readonly held: readonly string[];
  /**
   * Makes safety copies, which a restore takes only by their ID. They hold the snapshots in `held` for seven days, and
   * release none that an earlier copy holds.
   */
  readonly isSafety?: boolean | undefined;
}

/** A volume or named directory whose data a plan erases. */
export interface ErasedVolume {
  /** `NAMESPACE/CLAIM`, or an entry of `backup.volumes.directories`. */
  readonly name: string;
  readonly path?: string;
  /** The Kubernetes Node that has it. Absent in the plan of a reset. */
  readonly node?: string;
  /** Why no copy can be made, or why a copy would be erased too. */
  readonly obstacle?: string;
}

export interface VolumeBackupStarted {
  /** When the task has finished, `lastBackup`, `lastCheck` or `lastCopy` has this ID. */
  readonly id: string;
}
