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
  /** For GET /v1/backup/NAME, once the operation has succeeded. */
  readonly name: string;
}

export interface StoredBackup {
  readonly name: string;
  readonly at: string;
  readonly sizeBytes: number;
  /** A folder of the node, `s3://BUCKET/FOLDER`, or `node ADDRESS`. */
  readonly place: string;
  /** The other node that it is kept for, by its name in `backupStore.senders`. */
  readonly sender?: string;
}

/** GET /v1/backup. */
export interface BackupsAnswer {
  /** The newest first; also those that other nodes put into the same place. */
  readonly backups: readonly StoredBackup[];
  /** Places that could not be looked at, in words. */
  readonly problems: readonly string[];
}

/** `backup` of GET /v1/node, where the document schedules backups. */
export interface BackupStanding {
  readonly schedule: string;
  /** The last one that reached every place and was read back from each. */
  readonly good?: { readonly name: string; readonly at: string; readonly sizeBytes: number };
  /** When the one after that is or was due. */
  readonly due?: string;
  /** That the last one failed, that one is overdue, or that none can be made. */
  readonly problem?: string;
}

/** A backup that is kept for the node that asks. */
export type KeptAnswer = { readonly name: string; readonly sizeBytes: number };
export type KeptBackupsAnswer = { readonly backups: readonly KeptAnswer[] };
