/**
 * Determines which Nodes and workloads of a cluster are not running. Restored data holds the statuses from the time of
 * its backup, so a status counts only if its kubelet has reported since, and replicas are counted from the pods
 * themselves.
 */
import { getValueAtPath } from "../../config/path.ts";
import { listPodClaims } from "../volumes/pod-claims.ts";
import { findPodCause } from "./cause.ts";
import { conditionOf, listAt, textAt, timeAt } from "./fields.ts";

/** The few fields kept of each Kubernetes object, so that listing a large cluster needs little memory. */
interface ObjectSummary {
  /** The object's identity, as `KIND [NAMESPACE/]NAME`. */
  readonly id: string;
  readonly createdAtMs: number;
  /** The `id` of the object's controlling owner. */
  readonly owner: string | undefined;
}

export interface NodeSummary extends ObjectSummary {
  readonly name: string;
  readonly address: string | undefined;
  readonly isReady: boolean;
  readonly heartbeatMs: number;
}

export interface PodSummary extends ObjectSummary {
  readonly node: string | undefined;
  /** False for a pod that has terminated, is being deleted or belongs to a Job, because it is not expected to run. */
  readonly isExpected: boolean;
  readonly isReady: boolean;
  /** The start time of the pod's newest container. */
  readonly startedAtMs: number;
  readonly reason: string;
  /** The volume claims that the pod uses, as `NAMESPACE/NAME`. */
  readonly claims: readonly string[];
}

/** The summary of a ReplicaSet, StatefulSet or DaemonSet. */
export interface PodControllerSummary extends ObjectSummary {
  readonly replicas: number;
  /** The replicas of a ReplicaSet's Deployment. During a rollout, its ReplicaSets together have more than that. */
  readonly deploymentReplicas: number | undefined;
}

export interface ClusterWorkloadState {
  readonly nodes: readonly NodeSummary[];
  /** The last renewal time of each Node's Lease, by Node name. */
  readonly leases: ReadonlyMap<string, number>;
  readonly pods: readonly PodSummary[];
  readonly sets: readonly PodControllerSummary[];
}

export interface WorkloadCheckCriteria {
  /** A kubelet that has not reported after this time counts as down. */
  readonly sinceMs: number;
  /** Objects created after this time are ignored. */
  readonly untilMs: number;
  /**
   * The `missingWorkloadKey` of each object that was already missing before. These are not waited for, or only until
   * one of their pods is ready.
   */
  readonly ignored: readonly string[];
  /** The `id` of each pod that cannot run, because its volume was on a lost machine. */
  readonly stranded?: ReadonlySet<string>;
  /** A Node that must exist. On a new machine its containers must also have started after `sinceMs`. */
  readonly ownNode?: { readonly name: string; readonly isNewMachine: boolean } | undefined;
}

export interface MissingWorkload {
  readonly id: string;
  readonly reason: string;
  /** Set for a workload that has some of its pods ready. */
  readonly isPartial?: boolean;
  /** Set for a Node whose kubelet has not reported. */
  readonly silentNode?: Pick<NodeSummary, "name" | "address">;
}

/** Returns the key of a missing object for `WorkloadCheckCriteria.ignored`. Backups store this text. */
export const missingWorkloadKey = ({ id, isPartial }: MissingWorkload): string =>
  isPartial === true ? `${id} (partly)` : id;

function summarize(kind: string, object: unknown): ObjectSummary {
  const namespace = textAt(object, "metadata", "namespace");
  const idOf = (ofKind = "", name = ""): string => `${ofKind} ${namespace === undefined ? "" : `${namespace}/`}${name}`;
  const owner = listAt(object, "metadata", "ownerReferences").find(
    (each) => getValueAtPath(each, ["controller"]) === true,
  );
  return {
    id: idOf(kind, textAt(object, "metadata", "name")),
    createdAtMs: timeAt(object, "metadata", "creationTimestamp"),
    owner: owner === undefined ? undefined : idOf(textAt(owner, "kind"), textAt(owner, "name")),
  };
}

export function summarizeNode(node: unknown): NodeSummary {
  const ready = conditionOf(node, "Ready");
  const internal = listAt(node, "status", "addresses").find((each) => textAt(each, "type") === "InternalIP");
  return {
    ...summarize("Node", node),
    name: textAt(node, "metadata", "name") ?? "",
    address: textAt(internal, "address"),
    isReady: textAt(ready, "status") === "True",
    heartbeatMs: timeAt(ready, "lastHeartbeatTime"),
  };
}

export const toLeaseNameAndRenewTime = (lease: unknown): readonly [name: string, renewedMs: number] => [
  textAt(lease, "metadata", "name") ?? "",
  timeAt(lease, "spec", "renewTime"),
];

export function summarizePod(pod: unknown): PodSummary {
  const summary = summarize("Pod", pod);
  const containers = listAt(pod, "status", "containerStatuses");
  const hasEnded = ["Succeeded", "Failed"].includes(textAt(pod, "status", "phase") ?? "");
  const isLeaving = textAt(pod, "metadata", "deletionTimestamp") !== undefined;
  return {
    ...summary,
    node: textAt(pod, "spec", "nodeName"),
    isExpected: !hasEnded && !isLeaving && summary.owner?.startsWith("Job ") !== true,
    isReady: textAt(conditionOf(pod, "Ready"), "status") === "True",
    startedAtMs: Math.max(0, ...containers.map((each) => timeAt(each, "state", "running", "startedAt"))),
    reason: findPodCause(pod).text,
    claims: listPodClaims(pod),
  };
}

export function summarizePodController(
  kind: "ReplicaSet" | "StatefulSet" | "DaemonSet",
  set: unknown,
): PodControllerSummary {
  const replicas = getValueAtPath(
    set,
    kind === "DaemonSet" ? ["status", "desiredNumberScheduled"] : ["spec", "replicas"],
  );
  const isLeaving = textAt(set, "metadata", "deletionTimestamp") !== undefined;
  const desired = textAt(set, "metadata", "annotations", "deployment.kubernetes.io/desired-replicas");
  return {
    ...summarize(kind, set),
    replicas: typeof replicas === "number" && !isLeaving ? replicas : 0,
    deploymentReplicas: Number(desired) || undefined,
  };
}

/**
 * Groups the ReplicaSets of each Deployment, because one in a rollout is running if enough pods of any revision are
 * ready. k0s's CoreDNS stays in a rollout for as long as a cluster of several Nodes has shrunk to one.
 */
function groupByWorkload(
  sets: readonly PodControllerSummary[],
): readonly { readonly id: string; readonly setIds: readonly string[]; readonly replicas: number }[] {
  const active = sets.filter(({ replicas }) => replicas > 0);
  const groups = Map.groupBy(active, ({ id, owner }) => (owner?.startsWith("Deployment ") === true ? owner : id));
  return [...groups].map(([id, members]) => {
    const total = members.reduce((sum, { replicas }) => sum + replicas, 0);
    const desired = Math.max(...members.map(({ deploymentReplicas = total }) => deploymentReplicas));
    return { id, setIds: members.map((member) => member.id), replicas: Math.min(total, desired) };
  });
}

/**
 * Lists the Nodes and workloads that are not running. Nodes come first, because a Node that is down explains the
 * workloads after it.
 */
export function findMissingWorkloads(
  { nodes, leases, pods, sets }: ClusterWorkloadState,
  expected: WorkloadCheckCriteria,
): readonly MissingWorkload[] {
  const { sinceMs, untilMs, ownNode, stranded = new Set() } = expected;
  const ignored = new Set(expected.ignored);
  const isCounted = ({ createdAtMs }: ObjectSummary): boolean => createdAtMs <= untilMs;
  const reporting = new Set(
    nodes.flatMap(({ name, heartbeatMs }) => (Math.max(heartbeatMs, leases.get(name) ?? 0) > sinceMs ? [name] : [])),
  );

  const whyDown = ({ node, isReady, startedAtMs, reason }: PodSummary): string | undefined => {
    if (node !== undefined && !reporting.has(node)) return `Node ${node} has not reported`;
    if (!isReady) return reason;
    const isStale = ownNode?.isNewMachine === true && node === ownNode.name && startedAtMs <= sinceMs;
    return isStale ? "not started on this machine yet" : undefined;
  };

  const missingNodes = nodes.filter(isCounted).flatMap(({ id, name, address, isReady }): readonly MissingWorkload[] => {
    if (!reporting.has(name)) return [{ id, reason: "its kubelet has not reported", silentNode: { name, address } }];
    return isReady ? [] : [{ id, reason: "not Ready" }];
  });
  if (ownNode !== undefined && !nodes.some(({ name }) => name === ownNode.name)) {
    missingNodes.push({ id: `Node ${ownNode.name}`, reason: "not registered" });
  }

  const expectedPods = pods.filter(({ isExpected }) => isExpected);
  const podsByOwner = Map.groupBy(expectedPods, ({ owner }) => owner);
  const workloads = groupByWorkload(sets.filter(isCounted));
  const missingSets = workloads.flatMap(({ id, setIds, replicas }): readonly MissingWorkload[] => {
    const isDaemonSet = id.startsWith("DaemonSet ");
    const members = setIds.flatMap((setId) => podsByOwner.get(setId) ?? []);
    const reasons = members
      .filter((pod) => !stranded.has(pod.id))
      .map((pod) => (isDaemonSet && ignored.has(`Node ${pod.node}`) ? undefined : whyDown(pod)));
    const ready = reasons.filter((reason) => reason === undefined).length;
    // A StatefulSet creates no further pod while an earlier one is pending, so only the existing pods can be waited for.
    if (ready >= replicas || (reasons.length < members.length && ready === reasons.length)) return [];
    const why = reasons.find((reason) => reason !== undefined);
    const reason = `${ready} of ${replicas} pods ready${why === undefined ? "" : ` (${why})`}`;
    return [{ id, reason, isPartial: ready > 0 }];
  });

  const setIds = new Set(sets.map(({ id }) => id));
  const missingPods = expectedPods
    .filter((pod) => isCounted(pod) && !setIds.has(pod.owner ?? "") && !stranded.has(pod.id))
    .flatMap((pod) => {
      const reason = whyDown(pod);
      return reason === undefined ? [] : [{ id: pod.id, reason }];
    });

  return [...missingNodes, ...missingSets, ...missingPods].filter(
    (each) => !ignored.has(each.id) && !ignored.has(missingWorkloadKey(each)),
  );
}
