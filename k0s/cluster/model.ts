/** The controllers of a cluster, as etcd and the lease of k0s's leader name them. */
export interface ControlPlane {
  /** Names of etcd's members, sorted: host names, unless a patch gives others. */
  readonly members: readonly string[];
  /** Which of them this node is. */
  readonly self?: string;
  /** Host name of the controller whose charts and manifests count now; absent between two elections. */
  readonly leader?: string;
}

export interface UpgradeLease {
  /** In words, for people: `operator ann`. Whoever comes with the same words is the same holder. */
  readonly holder: string;
  readonly untilMs: number;
}

export interface NodeTrial {
  readonly role: "controller" | "worker";
  readonly node: string;
  readonly version: string;
}

/** What the Lease of upgrades says, and remembers of earlier turns. */
export interface LeaseRecord {
  /** Absent where it was given back or has run out. */
  readonly lease?: UpgradeLease;
  /** Who has it or had it last. */
  readonly last?: { readonly holder: string; readonly renewedMs: number };
  /** The last trial of a timer that failed on a controller, and the last on a worker. */
  readonly failed: readonly NodeTrial[];
}

/** A worker asks for its turn to upgrade. */
export interface TurnRequest {
  /** Random: an answer counts for one request only. */
  readonly id: string;
  readonly version: string;
  /** The release's k0s, if that is newer than the worker's. */
  readonly newerK0s?: string | undefined;
}

export const REFUSALS = ["lease", "cluster", "controllers", "drain", "failed-elsewhere"] as const;

export type TurnVerdict =
  /** `by`: the controllers that have the newer k0s, while not all have said so. */
  | { readonly state: "seen"; readonly by: readonly string[] }
  | { readonly state: "draining" | "granted" }
  | { readonly state: "refused"; readonly reason: (typeof REFUSALS)[number]; readonly message: string };

export type TurnAnswer = TurnVerdict & { readonly id: string };

/** A Node that has asked. Its kubelet may have written all of this but the name. */
export interface Asker {
  readonly name: string;
  readonly resourceVersion: string;
  readonly isReady: boolean;
  /** Who cordoned it through Corium; empty for nobody. */
  readonly cordonedBy: string;
  /** Absent once the worker is through, or has given up. */
  readonly request?: TurnRequest | undefined;
  readonly answer?: TurnAnswer | undefined;
  /** The version that has failed its trial in this turn. */
  readonly failed?: string | undefined;
}

/** What a controller writes on such a Node. */
export interface AskerChange {
  readonly answer?: TurnAnswer;
  readonly isUncordoned?: true;
  /** No controller needs to look at it again. */
  readonly isSettled?: true;
}
