/** API types for automatic upgrades. */
import type { ReleaseAnswer } from "./upgrade.ts";

/** The reason why the last scheduled upgrade run stopped before it completed the configured action. */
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
  /** The time of the next attempt. If absent, the node retries at the next scheduled time. */
  readonly retryAt?: string;
}

/**
 * The status of automatic upgrades, as `automatic` in `GET /v1/node`. Absent if the node's document configures no
 * upgrade timer.
 */
export interface AutomaticAnswer {
  /** What the upgrade timer does. `look` only checks for new releases, and is used when `upgrades.mode` is external. */
  readonly duty: "look" | "download" | "apply";
  /** `upgrades.schedule`, which is in UTC unless it names a zone. */
  readonly schedule?: string;
  /** When the timer fires next. Absent during a run, and if the timer is stopped. */
  readonly nextRunAt?: string;
  /** The last valid release index that the node fetched from its configured upgrade source. */
  readonly index?: { readonly fetchedAt: string; readonly issuedAt: string; readonly expiresAt: string };
  /**
   * The release that the node would upgrade to next. You can pass `url` to `cctl upgrade`, after adding the query of
   * `upgrades.source.url` if it has one.
   */
  readonly available?: ReleaseAnswer & { readonly url: string };
  /** The newest release in the index, present only if the node will not upgrade to it automatically. */
  readonly withheld?: { readonly version: string; readonly reason: string };
  /**
   * The release to install next on the way to the newest one, present only if it needs an operator's consent. Use `url`
   * as for `available`.
   */
  readonly nextStep?: ReleaseAnswer & { readonly url: string };
  /**
   * The newest security fix that this node lacks, until a release of at least this version has passed its trial boot.
   * It is present even if the index has expired, or the node will not install that release by itself.
   */
  readonly securityFix?: { readonly version: string };
  readonly postponed?: Omit<UpgradePostponement, "since"> & { readonly since?: string };
}
