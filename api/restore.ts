/** API types for restoring a backup. */

/** `PUT /v1/restore/backup`. */
export interface UploadAnswer {
  readonly receivedBytes: number;
}

/** The request body of `POST /v1/restore`. */
export interface RestoreBody {
  /** The SHA-256 of the complete uploaded backup. */
  readonly sha256: string;
  /**
   * A document to use instead of the one in the backup. Applies only to a machine that is waiting for its first
   * document.
   */
  readonly document?: string;
}

export interface StaleController {
  readonly name: string;
  readonly address: string;
}

export interface RestoreAnswer {
  readonly status: "planned" | "restoring";
  /** `in-service`: the operation is of kind `restore`. `first-boot`: it is the `bootstrap` that begins next. */
  readonly onto: "in-service" | "first-boot";
  /** What the node is called afterwards. */
  readonly hostname: string;
  readonly backup: { readonly at: string; readonly hostname: string; readonly cluster: string };
  readonly lost: readonly string[];
  readonly kept: readonly string[];
  readonly warnings: readonly string[];
  /** They have to be off, or reset, before it begins. A dry run lists those that answer, and anything else refuses. */
  readonly former: readonly (StaleController & { readonly isAnswering: boolean })[];
  /** Whether others can join the restored cluster as controllers. */
  readonly isJoinable: boolean;
  /** Whether a reset leaves etcd's data on the former controllers, unless it wipes their disks. */
  readonly isOnDataDisk: boolean;
  /** The names of the secrets that the document reads from files, which a controller that joins again needs too. */
  readonly secrets?: readonly string[];
  /** How long the workload has to run again once the data is in place; `GET /v1/restore` reports on it. */
  readonly workloadTimeoutSeconds?: number;
  readonly operation?: string;
}

/** `POST /v1/restore/overrule`. */
export type OverruleAnswer = { readonly starting: true };

/** `POST /v1/restore/greeting`: sealed as the greeting was. */
export type GreetingAnswer = { readonly text: string; readonly mac: string };

/** `GET /v1/restore`: whether the workload runs again after the last restore. */
export interface RestoreProgress {
  /** `none`: no restore has put its data in place here. `overdue`: still waiting after the stated time. */
  readonly state: "none" | "waiting" | "overdue" | "finished";
  /** The Nodes and workloads that do not run, each with the reason. */
  readonly missing: readonly string[];
  /** Commands that bring back the workers among them. */
  readonly hints: readonly string[];
}
