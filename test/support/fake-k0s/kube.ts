/** The Nodes, pods, disruption budgets and upgrade Lease of the fake k0s's cluster, with kubectl's real messages. */
import type { StoredTaint } from "../../../k0s/labels/model.ts";
import { formatList, type K0sOutput, notFound } from "./call.ts";

export interface FakePod {
  readonly namespace: string;
  readonly name: string;
  node: string;
  readonly labels?: Readonly<Record<string, string>>;
  /** True if no controller owns the pod, so nothing would recreate it. */
  readonly isBare?: true;
}

export interface FakeBudget {
  readonly namespace: string;
  readonly name: string;
  readonly selector: unknown;
  allowed: number;
}

interface FakeNode {
  /** Undefined means that the kubelet has stopped reporting. */
  isReady: boolean | undefined;
  unschedulable?: boolean;
  annotations: Record<string, string>;
  labels?: Record<string, string>;
  taints?: readonly StoredTaint[];
  machineID?: string;
  systemUUID?: string;
}

export interface FakeKube {
  readonly nodes: Map<string, FakeNode>;
  pods: FakePod[];
  budgets: FakeBudget[];
  /** If set, every kubectl command returns this result. */
  failure?: K0sOutput;
  /** The number of times that drain has run. */
  drains: number;
  onDrain?: () => void;
  /** The spec and annotations of the upgrade Lease. test/kubernetes/upgrades.test.ts covers two concurrent writers. */
  lease?: Readonly<Record<string, unknown>>;
  readonly leaseNotes: object;
  /** The number of times that the controllers have renewed their own leases. */
  renewals: number;
}

export function fakeKube(...names: readonly string[]): FakeKube {
  const nodes = new Map(names.map((name) => [name, { isReady: true, annotations: {} }]));
  return { nodes, pods: [], budgets: [], drains: 0, leaseNotes: {}, renewals: 0 };
}

export const getLease = ({ lease, leaseNotes }: FakeKube): K0sOutput =>
  lease === undefined
    ? notFound("leases.coordination.k8s.io", "corium-upgrade")
    : JSON.stringify({ metadata: { resourceVersion: "1", annotations: leaseNotes }, spec: lease });

export function writeLease(kube: FakeKube, text: string): K0sOutput {
  const { metadata, spec } = JSON.parse(text) as { metadata: { annotations?: object }; spec: object };
  kube.lease = { ...kube.lease, ...spec };
  Object.assign(kube.leaseNotes, metadata.annotations);
  return getLease(kube);
}

export function buildNodeObject([name, node]: readonly [string, FakeNode]) {
  const { isReady, unschedulable, labels, annotations, taints, machineID, systemUUID } = node;
  return {
    kind: "Node",
    metadata: { name, labels, annotations, resourceVersion: String(Bun.hash(JSON.stringify(node))) },
    spec: { ...(unschedulable === true && { unschedulable }), ...(taints && { taints }) },
    status: {
      conditions: [{ type: "Ready", status: isReady === undefined ? "Unknown" : isReady ? "True" : "False" }],
      ...(machineID === undefined ? {} : { nodeInfo: { machineID, systemUUID } }),
    },
  };
}

export const listNodes = (kube: FakeKube): string => formatList([...kube.nodes].map(buildNodeObject));

export const listBudgets = (kube: FakeKube): string =>
  formatList(
    kube.budgets.map(({ namespace, name, selector, allowed }) => ({
      kind: "PodDisruptionBudget",
      metadata: { namespace, name },
      spec: { selector },
      status: { disruptionsAllowed: allowed, currentHealthy: 1, desiredHealthy: 1, expectedPods: 1 },
    })),
  );

export function getPods(kube: FakeKube, namespace: string | undefined, names: readonly string[]): string {
  const items = kube.pods
    .filter((pod) => pod.namespace === namespace && names.includes(pod.name))
    .map(({ name, labels }) => ({ kind: "Pod", metadata: { namespace, name, labels } }));
  // For a single name, kubectl prints the object itself instead of a list.
  return items.length === 1 ? JSON.stringify(items[0]) : formatList(items);
}

type StringMapPatch = Readonly<Record<string, string | null>>;

const merged = (before?: StringMapPatch, change?: StringMapPatch): Record<string, string> =>
  Object.fromEntries(
    Object.entries({ ...before, ...change }).flatMap(([key, value]) => (value === null ? [] : [[key, value]])),
  );

export function patchNode(kube: FakeKube, name: string, text: string): K0sOutput {
  const node = kube.nodes.get(name);
  if (node === undefined) return notFound("nodes", name);
  const { metadata, spec } = JSON.parse(text) as {
    readonly metadata: { readonly labels?: StringMapPatch; readonly annotations?: StringMapPatch };
    readonly spec?: { readonly unschedulable?: boolean | null; readonly taints?: readonly StoredTaint[] };
  };
  if (metadata.labels !== undefined) node.labels = merged(node.labels, metadata.labels);
  node.annotations = merged(node.annotations, metadata.annotations);
  if (spec?.unschedulable !== undefined) node.unschedulable = spec.unschedulable === true;
  if (spec?.taints !== undefined) node.taints = spec.taints;
  return `node/${name} patched\n`;
}

export function drainNode(kube: FakeKube, name: string): K0sOutput {
  kube.drains += 1;
  kube.onDrain?.();
  if (!kube.nodes.has(name)) return notFound("nodes", name);
  const podsOnNode = kube.pods.filter((pod) => pod.node === name);
  const bare = podsOnNode.filter(({ isBare }) => isBare).map((pod) => `${pod.namespace}/${pod.name}`);
  if (bare.length > 0) {
    const message = `cannot delete cannot delete Pods that declare no controller (use --force to override): ${bare.join(", ")}`;
    return {
      exitCode: 1,
      stderr: `error: unable to drain node "${name}" due to error: ${message}, continuing command...\nThere are pending nodes to be drained:\n ${name}\n${message}\n`,
    };
  }
  const blocked = podsOnNode.filter((pod) =>
    kube.budgets.some((budget) => {
      const { matchLabels = {} } = budget.selector as { readonly matchLabels?: Readonly<Record<string, string>> };
      const matches = Object.entries(matchLabels).every(([key, value]) => pod.labels?.[key] === value);
      return budget.namespace === pod.namespace && budget.allowed === 0 && matches;
    }),
  );
  for (const pod of podsOnNode) if (!blocked.includes(pod)) pod.node = "elsewhere";
  if (blocked.length === 0) return `node/${name} already cordoned\nnode/${name} drained\n`;
  const lines = blocked.flatMap((pod) => [
    `error when evicting pods/"${pod.name}" -n "${pod.namespace}" (will retry after 5s): Cannot evict pod as it would violate the pod's disruption budget.`,
    `error when evicting pods/"${pod.name}" -n "${pod.namespace}": global timeout reached: 20s`,
  ]);
  return { exitCode: 1, stderr: `${lines.join("\n")}\n` };
}
