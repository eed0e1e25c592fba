/** The labels and taints of a Kubernetes Node, and the record of those that Corium set. */
import type { Document, Taint } from "../../config/document.ts";

/** Labels as `key=value` and taints as `key[=value]:effect`, the forms that the kubelet's flags use. */
export interface LabelsAndTaints {
  readonly labels: readonly string[];
  readonly taints: readonly string[];
}

/** These annotations list what Corium set. They are on the Node so that they outlive a reset of the machine. */
export const OWNED_LABELS_ANNOTATION = "corium/labels";
export const OWNED_TAINTS_ANNOTATION = "corium/taints";

/**
 * A kubelet can rewrite its Node's annotations, but not a label with this prefix. A controller stores the digest of
 * the taints annotation here, so that a worker cannot claim someone else's taint in order to have it removed.
 */
export const TAINTS_DIGEST_LABEL = "node-restriction.kubernetes.io/corium-taints";

/** k0s gives these labels to the Node of a controller, but never to or from a Node that already exists. */
export const CONTROL_PLANE_LABELS: readonly string[] = [
  "node-role.kubernetes.io/control-plane=true",
  "node.k0sproject.io/role=control-plane",
];

/** A taint as Kubernetes stores it. Fields such as `timeAdded` must survive a rewrite of the list. */
export interface StoredTaint {
  readonly key: string;
  readonly value?: string | undefined;
  readonly effect: string;
}

/** The parts of a Node object that decide how its labels and taints change. */
export interface LabelledNode {
  readonly resourceVersion: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly annotations: Readonly<Record<string, string>>;
  readonly taints: readonly StoredTaint[];
}

export interface LabelOrTaintChange {
  readonly kind: "label" | "taint";
  readonly action: "set" | "remove";
  readonly text: string;
}

const STARTUP_TAINT_KEYS: readonly RegExp[] = [
  // Cilium and several CSI drivers use this name, each with its own prefix.
  /\/agent-not-ready$/,
  /^cni\.istio\.io\/not-ready$/,
  /^node\.cloudprovider\.kubernetes\.io\/uninitialized$/,
  /^node\.kubernetes\.io\/(?:not-ready|network-unavailable)$/,
  /^readiness\.k8s\.io\//,
  /^(?:startup|ignore)-taint\.cluster-autoscaler\.kubernetes\.io\//,
];

/** A startup taint is set when the kubelet registers, and an agent removes it once that agent is ready on the node. */
export const isStartupTaint = ({ key }: Pick<StoredTaint, "key">): boolean =>
  STARTUP_TAINT_KEYS.some((pattern) => pattern.test(key));

export const formatTaint = ({ key, value, effect }: Taint | StoredTaint): string =>
  `${key}${value === undefined || value === "" ? "" : `=${value}`}:${effect}`;

/** Sorts the labels as k0s does, by the whole `key=value` text. */
export const formatLabels = (labels: Readonly<Record<string, string>>): readonly string[] =>
  Object.entries(labels)
    .map(([key, value]) => `${key}=${value}`)
    .toSorted();

export const formatLabelOrTaintChange = ({ action, kind, text }: LabelOrTaintChange): string =>
  `${action} ${kind} ${text}`;

/** Returns the labels and taints that the Node of a machine with this document must have. */
export const desiredLabelsAndTaints = ({ role, node }: Pick<Document, "role" | "node">): LabelsAndTaints => ({
  labels: formatLabels({
    ...Object.fromEntries(role === "worker" ? [] : CONTROL_PLANE_LABELS.map(parseLabel)),
    ...node.labels,
  }),
  taints: node.taints.map(formatTaint).toSorted(),
});

export function parseLabel(text: string): readonly [key: string, value: string] {
  const [key = "", value = ""] = text.split("=");
  return [key, value];
}

export function parseTaint(text: string): StoredTaint {
  const [label = "", effect = ""] = text.split(":");
  const [key, value] = parseLabel(label);
  return { key, ...(value === "" ? {} : { value }), effect };
}
