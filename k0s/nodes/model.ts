/** The fields of a Kubernetes Node that cordoning and draining need. */
export interface ClusterNode {
  readonly name: string;
  readonly isReady: boolean;
  readonly isCordoned: boolean;
  /** True if Corium cordoned the node. Corium uncordons only such nodes. */
  readonly isOurs: boolean;
  /** Set if Corium cordoned the node for an upgrade, which uncordons it when it ends. */
  readonly isForUpgrade?: true;
  /** The `/etc/machine-id` of the machine whose kubelet last reported. Absent if none has. */
  readonly machineId?: string;
  /** The UUID of that machine's mainboard, in lower case. */
  readonly systemUuid?: string;
}

export interface NamespacedName {
  readonly namespace: string;
  readonly name: string;
}

export interface LabelledPod extends NamespacedName {
  readonly labels: Readonly<Record<string, string>>;
}

/** A PodDisruptionBudget that currently allows no evictions. */
export interface BlockingDisruptionBudget extends NamespacedName {
  /** The budget's raw `spec.selector`. */
  readonly selector: unknown;
  /** A human-readable summary of the budget's counts, such as `2 of 2 healthy`. */
  readonly state: string;
}

export interface UnevictedPod extends NamespacedName {
  /** The Kubernetes error message, if something other than a budget forbids the eviction. */
  readonly why?: string;
}

/** The result of one `kubectl drain` attempt. */
export type DrainAttemptResult =
  | { readonly kind: "drained" }
  /** Some pods could not be evicted yet or have not terminated yet. */
  | { readonly kind: "blocked"; readonly pods: readonly UnevictedPod[]; readonly message: string }
  /** The cluster has no such node, so there is nothing to wait for. */
  | { readonly kind: "gone" }
  /** A pod can never be evicted, however long the drain waits. `cure` is a hint for the operator. */
  | { readonly kind: "refused"; readonly message: string; readonly hint: string };
