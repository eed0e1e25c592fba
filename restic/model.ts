/** Types for restic, which stores the backups of volumes. Corium works with restic 0.14 and later. */
import type { Secret } from "../lib/core/secret.ts";

/** Everything that restic needs to open one repository. */
export interface ResticRepository {
  /** A directory, or `s3:URL`. It contains no secret. */
  readonly location: string;
  readonly password: Secret;
  /** restic's extended options, as `KEY=VALUE`. */
  readonly options: readonly string[];
  /** restic accepts S3 credentials and proxy settings only from its environment. */
  readonly env: Readonly<Record<string, string | Secret>>;
  /** Turns the local cache off. */
  readonly isUncached?: true;
  /** Kills every call to restic. */
  readonly signal?: AbortSignal;
}

export interface ResticSnapshot {
  readonly id: string;
  /** When the snapshot was started, in UTC. */
  readonly at: string;
  /** The absolute path of the directory that was saved. */
  readonly path: string;
  readonly tags: readonly string[];
}

export interface ResticBackupRequest {
  readonly path: string;
  readonly hostname: string;
  readonly tags: readonly string[];
  /** Patterns with `*`, `?` and `**`. One that starts with `/` matches from `path`, and any other at every depth below. */
  readonly excludeFiles?: readonly string[];
  /** The snapshot to compare the files' times with, or null to read every file. Default: the latest of the same path. */
  readonly parent?: string | null | undefined;
}

export interface ResticBackupSummary {
  /** The snapshot's ID, which restic 0.14 abbreviates. */
  readonly id: string;
  readonly files: number;
  readonly sizeBytes: number;
}

/** A file that restic left out of a snapshot. */
export interface SkippedFile {
  readonly path: string;
  readonly reason: string;
  /** True if the file was deleted between the listing of its directory and the attempt to read it. */
  readonly hasVanished: boolean;
}

/** Anything but a directory. */
export interface ListedFile {
  /** The path below the directory that was saved. */
  readonly name: string;
  /** 0 unless it is a regular file. */
  readonly sizeBytes: number;
  readonly modifiedNs: bigint;
}

export interface ResticLock {
  readonly hostname: string;
  readonly atMs: number;
}
