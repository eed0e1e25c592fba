/** What a controller reports about the workloads that it watches. */

/** On a workload or its namespace, `exclude` leaves workloads out of the health checks, and `include` requires them. */
export const HEALTH_LABEL = "corium/health";

/** k0s puts this label on every object of a stack. */
export const STACK_LABEL = "k0s.k0sproject.io/stack";

/**
 * Where a workload comes from. `k0s`: it is one of k0s's own. `document`: it comes from an add-on, `manifests` or
 * `volumes`. `label`: it comes from anywhere else, and the label `corium/health=exclude` does not leave it out.
 */
export type WorkloadOrigin = "k0s" | "document" | "label";

export interface UnreadyWorkload {
  /** The workload's `NAMESPACE/NAME`. */
  readonly name: string;
  /** `Deployment`, `StatefulSet`, `DaemonSet` or `Pod`. */
  readonly kind: string;
  readonly origin: WorkloadOrigin;
  /** The count of its pods and the cause, such as `0 of 1 pods ready (Unschedulable)`. */
  readonly message: string;
  /** Set if a cordoned Node explains the missing pods. */
  readonly isDrained?: true;
  /** The Nodes that are down, if they may explain all missing pods. */
  readonly downNodes?: readonly string[];
}

export interface WorkloadReport {
  /** The workloads that are not ready or not fully rolled out, without a grace period. At most 30 are listed. */
  readonly notReady: readonly UnreadyWorkload[];
  /** Says why `notReady` cannot be relied on, for example because it is older than the node's last operation. */
  readonly unknown?: string;
}
