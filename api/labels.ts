/** API types for the labels and taints of a Kubernetes Node. Import them through wire.ts. */

export interface KubernetesNodeChange {
  readonly kind: "label" | "taint";
  readonly action: "set" | "remove";
  /** A label as `key=value`, or a taint as `key[=value]:effect`. */
  readonly text: string;
  /** True if the node cannot make this change itself. Send `POST /v1/lifecycle/taints` to a controller. */
  readonly needsController: boolean;
}

export interface SetTaintsBody {
  readonly node: string;
  readonly taints: readonly string[];
  readonly formerTaints?: readonly string[] | undefined;
}

/** The changes that make a Kubernetes Node match a document. */
export interface KubernetesNodePlan {
  /** The name of the Node. */
  readonly name: string;
  readonly changes: readonly KubernetesNodeChange[];
}
