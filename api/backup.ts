/** API types for backups. */

/** The base path of the routes that other nodes use to store their backups on this node. */
export const BACKUP_STORE_ROUTE = "/v1/backup-store";

/** The request body of `POST /v1/backup`. */
export interface BackupBody {
  /** Public age keys to encrypt the backup to, in addition to the recipients in the node's document. */
  readonly recipients?: readonly string[];
  /** If true, runs the scheduled backup immediately. Otherwise the backup stays on the node for you to download. */
  readonly scheduled?: boolean;
}

export interface BackupBegun {
  readonly operation: string;
  /** The backup's name. After the operation succeeds, download it with `GET /v1/backup/NAME`. */
  readonly name: string;
}

export interface StoredBackup {
  readonly name: string;
  readonly at: string;
  readonly sizeBytes: number;
  /** Where the backup is stored: a directory on the node, `s3://BUCKET/FOLDER`, or `node ADDRESS`. */
  readonly place: string;
  /**
   * Present if this node stores the backup for another node. The value is that node's name in `backupStore.senders`.
   */
  readonly sender?: string;
}

/** The response of `GET /v1/backup`: the list of stored backups. */
export interface BackupsAnswer {
  /**
   * The backups, including those that other nodes wrote to the same destination. They are grouped by sender and cluster,
   * starting with this node's own. Each group is newest first, which differs from the order of `at` if a clock was wrong.
   */
  readonly backups: readonly StoredBackup[];
  /** One message for each backup destination that could not be listed. */
  readonly problems: readonly string[];
}

/**
 * The status of scheduled backups, as `backup` in `GET /v1/node`. Present only if the node's document schedules
 * backups.
 */
export interface BackupStanding {
  /** `backup.schedule`, which is in UTC unless it names a zone. */
  readonly schedule: string;
  /** The most recent backup that was written to every destination and read back from each. */
  readonly good?: {
    readonly name: string;
    readonly at: string;
    readonly sizeBytes: number;
    /** The Nodes and workloads that were down when it was made. Absent if that is unknown. */
    readonly notRunning?: readonly string[];
    /** The files that `k0s.patch` names and Corium does not manage. Absent if there are none. */
    readonly unmanagedFiles?: readonly string[];
  };
  /** True if neither a bucket nor another node receives the backups, so they would be lost with this node. */
  readonly isLocalOnly?: boolean;
  /** When the backup after the last good one is due. This time may be in the past. */
  readonly due?: string;
  /** Present if the last backup failed, a backup is overdue or dated in the future, or backups cannot be made. */
  readonly problem?: string;
}

/** A backup that this node stores on behalf of the requesting node. */
export type KeptAnswer = { readonly name: string; readonly sizeBytes: number };
export type KeptBackupsAnswer = { readonly backups: readonly KeptAnswer[] };
