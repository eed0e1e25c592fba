import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";

/** The controllers of a cluster, according to etcd's member list and k0s's leader Lease. */
export interface ControlPlaneMembers {
  /** The sorted names of the etcd members. These are hostnames unless k0s.patch sets other names. */
  readonly members: readonly string[];
  /** The member name of this node. */
  readonly self?: string;
  /** The hostname of the leader, whose charts and manifests are applied. Absent during an election. */
  readonly leader?: string;
}

export interface UpgradeLease {
  /**
   * A human-readable name for the holder, such as `operator ann`. Requests with the same name count as the same holder.
   */
  readonly holder: string;
  readonly untilMs: number;
}

export interface FailedNodeTrialBoot {
  readonly role: "controller" | "worker";
  readonly node: string;
  readonly version: string;
}

/** The state of the upgrade Lease, with what it records about earlier upgrades. */
export interface UpgradeLeaseRecord {
  /** Absent if the Lease was released or has expired. */
  readonly lease?: UpgradeLease;
  /** The current or most recent holder. */
  readonly last?: { readonly holder: string; readonly renewedMs: number };
  /** The most recent failed trial boots of automatic upgrades: at most one on a controller and one on a worker. */
  readonly failed: readonly FailedNodeTrialBoot[];
}

/** A worker's request for permission to upgrade. */
export interface UpgradeLockRequest {
  /** A random ID, so that a response applies to only one request. */
  readonly id: string;
  readonly version: string;
  /** The release's k0s version, if it is newer than the worker's. */
  readonly newerK0s?: string | undefined;
}

export const UPGRADE_LOCK_REFUSAL_REASONS = ["lease", "cluster", "controllers", "drain", "failed-elsewhere"] as const;

export type UpgradeLockDecision =
  /** `by` lists the controllers that have reported having the newer k0s, while the others have not yet. */
  | { readonly state: "seen"; readonly by: readonly string[] }
  | { readonly state: "draining" | "granted" }
  | {
      readonly state: "refused";
      readonly reason: (typeof UPGRADE_LOCK_REFUSAL_REASONS)[number];
      readonly message: string;
    };

export type UpgradeLockResponse = UpgradeLockDecision & { readonly id: string };

/** A Node that has requested permission to upgrade. Its kubelet can write every field except the name. */
export interface UpgradeRequestingNode {
  readonly name: string;
  readonly resourceVersion: string;
  readonly isReady: boolean;
  /** Who cordoned the Node through Corium, or an empty string if nobody did. */
  readonly cordonedBy: string;
  /** Absent once the worker has finished or given up. */
  readonly request?: UpgradeLockRequest | undefined;
  readonly answer?: UpgradeLockResponse | undefined;
  /** The version whose trial boot failed during this upgrade. */
  readonly failed?: string | undefined;
}

/** The changes that a controller writes to a Node that requested an upgrade. */
export interface UpgradeRequestUpdate {
  readonly answer?: UpgradeLockResponse;
  readonly isUncordoned?: true;
  /** Set when the request is finished and no controller needs to process it again. */
  readonly isSettled?: true;
}

export const UPGRADE_LEASE_NAME = "corium-upgrade";
/** A controller that renews its certificates holds the Lease under this prefix and its name. */
export const RENEWAL_LEASE_HOLDER_PREFIX = "the certificate renewal of ";
export const UPGRADE_LEASE_NAMESPACE = "kube-system";

export function upgradeLeaseHeldFailure({ holder, untilMs }: UpgradeLease): Result<never, AppError> {
  const until = new Date(untilMs).toISOString().replace(/\.\d+/, "");
  if (holder.startsWith(RENEWAL_LEASE_HOLDER_PREFIX)) {
    return fail("lease-held", `${holder} is restarting k0s and holds the upgrade Lease until ${until}`, {
      hint: "try again in a few minutes",
    });
  }
  return fail("lease-held", `${holder} is upgrading this cluster and holds the upgrade Lease until ${until}`, {
    hint: `wait for that upgrade to finish; if it was abandoned and no node is in a trial boot, run: kubectl delete lease -n ${UPGRADE_LEASE_NAMESPACE} ${UPGRADE_LEASE_NAME}`,
  });
}
