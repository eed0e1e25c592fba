/** API types for automatic upgrades. */
import type { ReleaseAnswer } from "./upgrade.ts";

/** Why the timer's last run did not get as far as the document says. */
export type PostponedFor =
  | "no-source"
  /** The upgrade source is unreachable or did not return a release index. */
  | "source"
  /** The release index failed validation. */
  | "index"
  /** Another operation is running on the node. */
  | "busy"
  /** A different release has already been staged. */
  | "other-staged"
  | "stage"
  /** No controller lets this worker upgrade: either none responds, or one runs an older k0s than the release. */
  | "controllers"
  /** The release failed its trial boot on another node of the cluster. */
  | "failed-elsewhere"
  /** Kubernetes is unreachable, the cluster cannot afford to lose this controller, or this worker is not Ready. */
  | "cluster"
  /** Another node or an operator holds the upgrade lease. */
  | "lease"
  | "drain"
  /** The maintenance window closed before the upgrade was ready to start, or the timer was stopped. */
  | "late"
  | "start";

export interface UpgradePostponement {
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
  readonly postponed?: Omit<UpgradePostponement, "since"> & { readonly since?: string };
}
