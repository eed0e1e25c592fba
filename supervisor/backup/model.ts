/** Defines the dependencies, options and destinations used to create a backup. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { ByteStream, RereadablePayload } from "../../lib/core/byte-stream.ts";
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host, S3BucketOpener } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { NodeStateStore } from "../../state/open.ts";

export interface BackupDependencies {
  readonly host: Host;
  readonly state: NodeStateStore;
  readonly paths: Pick<NodePaths, "stateDir" | "keptEtc" | "apiDir">;
  readonly version: string;
  readonly openBucket: S3BucketOpener;
  /** Aborts the requests to an S3 bucket, including their retries. */
  readonly signal?: AbortSignal;
}

export interface BackupOptions {
  /**
   * If true, the backup goes to the destinations in the document and counts towards the node's backup status. If false,
   * it goes to `ON_DEMAND_BACKUP_DIR`, so that on-demand backups never displace scheduled ones.
   */
  readonly isScheduled: boolean;
  /** Public keys to encrypt the backup to, in addition to those in the document. */
  readonly recipients?: readonly string[];
  /**
   * If true, an etcd member without quorum saves the data that it has. Unattended backups fail instead, because a
   * controller that is cut off would store old data as the cluster's newest backup.
   */
  readonly acceptsLostQuorum?: boolean;
}

/** The directory for on-demand backups, which is on the data partition. */
export const ON_DEMAND_BACKUP_DIR = "/var/corium/asked-backups";
export const ON_DEMAND_BACKUPS_TO_KEEP = 3;

/** The timeout for list and delete requests to a remote backup destination. */
export const REMOTE_BACKUP_REQUEST_TIMEOUT_MS = 30_000;

/** Allows 20 minutes for each 256 MiB or part of it, which is enough for a 2 Mbit/s link. */
export const backupTransferTimeoutMs = (sizeBytes: number): number =>
  Math.max(1, Math.ceil(sizeBytes / 2 ** 28)) * 20 * 60_000;

/** A location that stores backups: a local directory, an S3 bucket or another node. */
export interface BackupDestination {
  /** The destination's name as shown to users. */
  readonly name: string;
  /** The node that sent these backups, if this node stores them on its behalf. */
  readonly sender?: string;
  /** Lists the files that may be backups. */
  list(): Promise<Result<readonly { readonly name: string; readonly sizeBytes: number }[], AppError>>;
  /** Stores a backup atomically: either the whole file is stored or nothing is. */
  put(name: string, backup: RereadablePayload): Promise<Result<void, AppError>>;
  /** Streams a stored backup. `sizeBytes` is the expected size and determines the timeout. */
  get(name: string, sizeBytes: number): ByteStream;
  remove(name: string): Promise<Result<void, AppError>>;
}

export const NO_BACKUP_KEY_ERROR = {
  message: "cannot create a backup: no encryption key is configured",
  hint: "run `cctl backup key`, remove backup.recipients from the file and apply it, which adds your key",
} as const;
