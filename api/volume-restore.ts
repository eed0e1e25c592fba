/** API types for restoring the data of volumes and named directories. */
import type { RestoreConflict, RestorePreferences } from "./restore-conflict.ts";

/**
 * `all` stops at a repository or a copy that cannot be read. `readable` skips it and takes the next older copy. `none`
 * restores no data.
 */
export type VolumeDataMode = "all" | "readable" | "none";

/** Describes the machine whose data another one takes over. */
export interface VolumeRestoreScope {
  /** The name under which the repositories are stored. */
  readonly cluster: string;
  readonly clusterId?: string | undefined;
  /** The names of that machine and of its predecessors. */
  readonly nodes: readonly string[];
  /** The cluster's other Nodes, whose repositories are not opened. */
  readonly otherNodes: readonly string[];
  /** True if no node can join the cluster, so that all of its repositories are of generations of one machine. */
  readonly isSingle?: boolean | undefined;
  /** The directories of that machine's volumes. If absent, every volume that has a copy is restored. */
  readonly volumes?: readonly string[] | undefined;
}

export interface LockedRepository {
  readonly id: string;
  /** An age file in base64, encrypted to `backup.recipients`. */
  readonly encryptedPassword: string;
  /** The ID of the cluster that the repository belongs to, if that is another one. Ask before sending its password. */
  readonly otherCluster?: string;
}

/** Passwords by repository ID. An empty string says that the operator's key does not decrypt that password. */
export type RepositoryPasswords = Readonly<Record<string, string>>;

/** What a plan has said about one directory. A first boot stops if it would do something else. */
export interface VolumePromise {
  readonly path: string;
  /** Absent if the plan could not read the disk. */
  readonly source?: "disk" | "backup" | undefined;
  readonly snapshot?: string | undefined;
  readonly sequence?: number | undefined;
}

export interface VolumeKeysBody {
  readonly mode: VolumeDataMode;
  /** The operator's choices for the conflicts of this machine. */
  readonly prefer?: RestorePreferences | undefined;
  /** Those of the plan that the operator has confirmed. */
  readonly promises?: readonly VolumePromise[] | undefined;
  readonly passwords: RepositoryPasswords;
}

export interface VolumeSnapshot {
  /** restic's ID of the snapshot. */
  readonly id: string;
  readonly at: string;
  /** NAMESPACE/CLAIM, or the path of a named directory. */
  readonly name: string;
  /** The directory that was copied. */
  readonly path: string;
  readonly node: string;
  readonly repository: string;
  readonly sizeBytes: number;
  /** The space that the directory took on its disk. Absent for copies by older releases. */
  readonly usedBytes?: number;
  /** True if restic read a local copy of the directory, so that its own path for the snapshot differs. */
  readonly isStaged?: boolean;
  /** True if this is no copy, but the data of a deleted claim on the node. `at` is then the time of the deletion. */
  readonly isDeleted?: boolean;
  /** True if it has sparse files. */
  readonly isSparse?: boolean;
  /** True if the directory had never had a file. Such a copy is used only if there is no other. */
  readonly isEmpty?: boolean;
  /** True if the copy was made before a command erased the volume. It is restored only by its ID. */
  readonly isSafetyCopy?: boolean;
  readonly consistency: "live" | "paused";
  readonly clusterId?: string;
  /** True if another cluster of the same name made the copy. */
  readonly isOfOtherCluster?: boolean;
  /** Higher is newer, whatever the dates say. Absent for a copy from before the releases that number them. */
  readonly sequence?: number;
  /** True if `at` is in the future by the node's clock. */
  readonly isFromFuture?: boolean;
  /** The claims that had earlier copies, and that the document excluded when this copy was made. */
  readonly excluded?: readonly string[];
}

export interface VolumeRestoreItem {
  /** NAMESPACE/CLAIM, or the path of a named directory. */
  readonly name: string;
  readonly path: string;
  /** `keep`: the data is already on the machine. `skip`: the mode is `none`. */
  readonly action: "restore" | "overwrite" | "keep" | "no-copy" | "skip" | "empty";
  /** True if the action is `empty` because `backup.volumes.exclude` leaves the claim out. */
  readonly isExcluded?: boolean;
  /**
   * How the data on the machine compares with `snapshot`. `continues`: the copy was made from it or restored onto it.
   * `same`: its files match. `restored`: an earlier attempt of this restore has put it there. `conflict`: the operator
   * has yet to choose. `chosen`: the operator has chosen the disk. `pending`: the first boot will compare them.
   */
  readonly comparison?: "continues" | "same" | "restored" | "conflict" | "chosen" | "pending";
  /** Absent for `restore` if the machine can read the destination only once it has set up its disks and network. */
  readonly snapshot?: VolumeSnapshot;
}

export interface VolumeRestorePlan {
  /** If this is not empty, there is no plan yet: repeat the request with the passwords of these repositories. */
  readonly locked: readonly LockedRepository[];
  readonly items: readonly VolumeRestoreItem[];
  /** The volumes whose sources disagree. Absent if there are none. */
  readonly conflicts?: readonly RestoreConflict[];
  /** Present in the plan for a first boot. Send it back with the request that starts the restore. */
  readonly promises?: readonly VolumePromise[] | undefined;
  readonly warnings: readonly string[];
}

/** The request body of `POST /v1/volume-restore/prepare`. */
export interface PrepareVolumeRestoreBody extends VolumeKeysBody {
  readonly scope: VolumeRestoreScope;
}

/** The request body of `POST /v1/volume-restore/plan`. */
export interface PlanVolumeRestoreBody extends PrepareVolumeRestoreBody {
  /** The document and the secrets that a machine will get for its first boot. */
  readonly document?: string;
  readonly secrets?: Readonly<Record<string, string>>;
  /** The SHA-256 of an uploaded backup, which then supplies the secrets and the default document. */
  readonly backup?: string;
}

export interface VolumeSnapshotsBody {
  readonly passwords: RepositoryPasswords;
}

export interface VolumeSnapshotsAnswer extends Pick<VolumeRestorePlan, "locked" | "warnings"> {
  /** The good copies that this node and its predecessors have made, newest first. */
  readonly snapshots: readonly VolumeSnapshot[];
  /** The repositories of other clusters with this name. They are listed too if the request has their passwords. */
  readonly otherClusters?: readonly LockedRepository[];
}

/** The request body of `POST /v1/volume-restore`. */
export interface RestoreVolumeBody extends VolumeSnapshotsBody {
  /** NAMESPACE/CLAIM, or the path of a volume or a named directory. */
  readonly target: string;
  readonly snapshot?: string | undefined;
  readonly prefer?: RestorePreferences | undefined;
  readonly overwrite?: boolean | undefined;
  readonly empty?: boolean | undefined;
  /** Lets a dry run plan the restore of a volume that pods still use. A real restore ignores it. */
  readonly ignoreMounts?: boolean | undefined;
}

export interface RestoreVolumeAnswer extends VolumeRestorePlan {
  readonly operation?: string;
}

/** The state of the restore that is part of a first boot. `locked` lists the passwords that the node waits for. */
export interface VolumeRestoreStatus extends VolumeRestorePlan {
  readonly state: "none" | "pending" | "finished";
}

export interface ClusterVolumesAnswer {
  /** The volumes of the default StorageClass that a claim is bound to. */
  readonly volumes: readonly {
    readonly path: string;
    readonly node: string;
    /** The pods that use it, as `NAMESPACE/NAME`. Absent if they could not be listed. */
    readonly pods?: readonly string[];
  }[];
}
