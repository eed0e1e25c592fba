/** API types for the record of an application's changes. cctl writes it, and the cluster stores it. */
import type { ApplicationVolume, DescribedWorkload } from "./applications.ts";

/** An application's record lists at most this many changes, and only their copies are kept. */
export const MAX_RECORDED_CHANGES = 10;

/** Identifies the settings of an application in a document. */
export interface ApplicationSettings {
  readonly digest: string;
  /** The add-on's version, if it has one. */
  readonly version?: string | undefined;
}

export interface RecordedCopy extends ApplicationVolume {
  /** The ID of the restic snapshot. Absent if the volume had no files. */
  readonly snapshot?: string | undefined;
  readonly at: string;
}

/** An application's data and software at one time. */
export interface ApplicationCopies {
  readonly copies: readonly RecordedCopy[];
  readonly workloads: readonly DescribedWorkload[];
}

export interface RecordedRollback extends ApplicationCopies {
  /**
   * - `stopping`: the pods may be stopped, and no data has been replaced.
   * - `restoring`: the current data has been copied, and may be partly replaced.
   * - `applying`: all data has been replaced, and some pods may be running.
   */
  readonly stage: "stopping" | "restoring" | "applying" | "finished" | "abandoned";
}

/** A change of an application's settings, with the copies that were made before it. */
export interface ApplicationChange extends ApplicationCopies {
  readonly from: ApplicationSettings;
  readonly to: ApplicationSettings;
  /** Present if the change also restores earlier copies. */
  readonly rollback?: RecordedRollback | undefined;
}

/** The request body of `PUT /v1/application-changes/{name}`. */
export interface ApplicationChangesBody {
  /** Newest first. */
  readonly changes: readonly ApplicationChange[];
}

export interface ApplicationRecord extends ApplicationChangesBody {
  readonly name: string;
}

/** The response of `GET /v1/application-changes`. */
export interface ApplicationChangesAnswer {
  readonly applications: readonly ApplicationRecord[];
}
