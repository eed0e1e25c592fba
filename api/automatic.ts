/** Automatic upgrades, as they go over the wire. */
import type { ReleaseAnswer } from "./upgrade.ts";

/** Why the timer's last run did not get as far as the document says. */
export type PostponedFor =
  | "no-source"
  /** The source does not answer, or not with an index. */
  | "source"
  /** The index is refused. */
  | "index"
  /** Another operation is in the way. */
  | "busy"
  /** Somebody has staged another release. */
  | "other-staged"
  | "stage"
  /** No controller gives this worker a turn: none answers, or one has an older k0s than the release. */
  | "controllers"
  /** The release has failed its trial on another node of the cluster. */
  | "failed-elsewhere"
  /** Kubernetes does not answer, or the cluster could not do without this controller, or this worker is not Ready. */
  | "cluster"
  /** Another node or an operator is upgrading. */
  | "lease"
  | "drain"
  /** The hours after the schedule were over when all was ready, or the timer was stopped. */
  | "late"
  | "start";

export interface Postponement {
  readonly reason: PostponedFor;
  readonly message: string;
  readonly since: string;
  /** Absent: at the next time of the schedule. */
  readonly retryAt?: string;
}

/** `automatic` of GET /v1/node; absent where the document asks for no upgrade timer. */
export interface AutomaticAnswer {
  /** `look`: `upgrades.mode` is external. */
  readonly duty: "look" | "download" | "apply";
  /** The last index that was accepted from the document's source. */
  readonly index?: { readonly fetchedAt: string; readonly issuedAt: string; readonly expiresAt: string };
  /** The release that the node would take next; `url` is what `cctl upgrade` takes. */
  readonly available?: ReleaseAnswer & { readonly url: string };
  /** The newest release of the index, where the node would not take that by itself. */
  readonly withheld?: { readonly version: string; readonly reason: string };
  readonly postponed?: Omit<Postponement, "since"> & { readonly since?: string };
}
