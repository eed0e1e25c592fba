/** Parses the API server's list of one node's pods. */
import { z } from "zod";
import { parseJson } from "../../lib/core/json.ts";
import { listPodClaims } from "../volumes/pod-claims.ts";

/** One run of a container. The times are from the clock of the pod's node. */
export interface PodContainerRun {
  readonly startedAtMs: number;
  /** Absent while the container is running. */
  readonly finishedAtMs?: number;
  /** True if the container exited by itself, as opposed to being found dead after a reboot. */
  readonly hasExited: boolean;
}

export interface PodContainerStatus {
  readonly image: string;
  readonly isRunning: boolean;
  readonly isReady: boolean;
  /** The reason why the container is waiting, such as `CrashLoopBackOff`. Absent if it is not waiting. */
  readonly waitingReason?: string;
  /** The container's current and previous runs, if they exist. */
  readonly runs: readonly PodContainerRun[];
}

export interface NodePod {
  readonly uid: string;
  readonly namespace: string;
  readonly name: string;
  /** The pod's owning workload as `NAMESPACE/KIND/NAME`. A pod and its replacement have the same value. */
  readonly workload: string;
  /** True if the pod is meant to run to completion, like a Job's pod. */
  readonly isBatch: boolean;
  readonly isOnHostNetwork?: true;
  /** True if the pod is being deleted or was evicted. */
  readonly isLeaving: boolean;
  /** The failure reason of a pod in the phase `Failed`. The kubelet never starts such a pod again. */
  readonly failure?: string;
  /** The time since which the pod's `Ready` condition has not been true. Absent while the pod is ready. */
  readonly notReadySinceMs?: number;
  /** The volume claims that the pod uses, as `NAMESPACE/NAME`. */
  readonly claims: readonly string[];
  readonly initContainers: readonly PodContainerStatus[];
  readonly containers: readonly PodContainerStatus[];
}

const time = z.string().nullish();
const run = z.object({ startedAt: time, finishedAt: time, reason: z.string().optional() });
const containerState = z
  .object({
    waiting: z.object({ reason: z.string().default("") }).optional(),
    running: run.optional(),
    terminated: run.optional(),
  })
  .default({});

const containerStatus = z.object({
  image: z.string().default(""),
  ready: z.boolean().default(false),
  state: containerState,
  lastState: containerState,
});

const podObject = z.object({
  metadata: z.object({
    name: z.string(),
    namespace: z.string().default(""),
    uid: z.string().default(""),
    deletionTimestamp: time,
    labels: z.object({ "pod-template-hash": z.string().optional() }).optional(),
    ownerReferences: z
      .array(z.object({ kind: z.string(), name: z.string(), controller: z.boolean().optional() }))
      .default([]),
  }),
  spec: z
    .object({
      restartPolicy: z.string().optional(),
      hostNetwork: z.boolean().optional(),
      volumes: z.array(z.unknown()).optional(),
    })
    .optional(),
  status: z
    .object({
      phase: z.string().optional(),
      reason: z.string().optional(),
      conditions: z.array(z.object({ type: z.string(), status: z.string(), lastTransitionTime: time })).default([]),
      initContainerStatuses: z.array(containerStatus).default([]),
      containerStatuses: z.array(containerStatus).default([]),
    })
    .prefault({}),
});

const podList = z.object({
  metadata: z.object({ continue: z.string().optional() }).optional(),
  items: z.array(podObject),
});

export interface PodPage {
  readonly pods: readonly NodePod[];
  /** The continue token for the next page, or an empty string on the last page. */
  readonly next: string;
}

/** Parses one page of `GET /api/v1/pods`; returns undefined for any other response. */
export function parsePodPage(status: number, text: string): PodPage | undefined {
  const list = status === 200 ? podList.safeParse(parseJson(text)).data : undefined;
  return list && { pods: list.items.map(toPod), next: list.metadata?.continue ?? "" };
}

/** The kubelet's reasons for a pod that it stopped on purpose. */
const EVICTED = new Set(["Evicted", "Terminated", "NodeShutdown", "Preempting"]);

function toPod({ metadata, spec, status }: z.infer<typeof podObject>): NodePod {
  const { uid, namespace, name } = metadata;
  const ready = status.conditions.find(({ type }) => type === "Ready");
  return {
    uid,
    namespace,
    name,
    workload: `${namespace}/${ownerOf(metadata)}`,
    // Kubernetes allows only the restart policies Never and OnFailure for a Job.
    isBatch: (spec?.restartPolicy ?? "Always") !== "Always",
    ...(spec?.hostNetwork === true && { isOnHostNetwork: true }),
    isLeaving: typeof metadata.deletionTimestamp === "string" || EVICTED.has(status.reason ?? ""),
    ...(status.phase === "Failed" && { failure: status.reason ?? "Failed" }),
    ...(ready?.status !== "True" &&
      ready?.lastTransitionTime && { notReadySinceMs: Date.parse(ready.lastTransitionTime) }),
    claims: listPodClaims({ metadata, spec }),
    initContainers: status.initContainerStatuses.map(toContainer),
    containers: status.containerStatuses.map(toContainer),
  };
}

function ownerOf({ name, labels, ownerReferences }: z.infer<typeof podObject>["metadata"]): string {
  const owner = ownerReferences.find(({ controller }) => controller === true);
  // All static pods are owned by their Node.
  if (owner === undefined || owner.kind === "Node") return `Pod/${name}`;
  // A Deployment names each of its ReplicaSets after itself and this hash.
  const suffix = `-${labels?.["pod-template-hash"] ?? ""}`;
  return owner.kind === "ReplicaSet" && owner.name.endsWith(suffix)
    ? `Deployment/${owner.name.slice(0, -suffix.length)}`
    : `${owner.kind}/${owner.name}`;
}

function toContainer({ image, ready, state, lastState }: z.infer<typeof containerStatus>): PodContainerStatus {
  const runs = [state.running, state.terminated, lastState.terminated].flatMap((each): readonly PodContainerRun[] => {
    if (!each?.startedAt) return [];
    const startedAtMs = Date.parse(each.startedAt);
    if (!each.finishedAt) return [{ startedAtMs, hasExited: false }];
    return [{ startedAtMs, finishedAtMs: Date.parse(each.finishedAt), hasExited: each.reason !== "Unknown" }];
  });
  return {
    image,
    isRunning: state.running !== undefined,
    isReady: ready,
    ...(state.waiting && { waitingReason: state.waiting.reason }),
    runs,
  };
}

/** The waiting reasons of a container that is starting normally, most often while its image is pulled. */
const STARTING = new Set(["ContainerCreating", "PodInitializing", ""]);

/** Describes the pod's first waiting container, beginning with the pod's name; undefined if none waits. */
export function describeWaitingContainer({ name, initContainers, containers }: NodePod): string | undefined {
  const waiting = [...initContainers, ...containers].find(({ waitingReason }) => waitingReason !== undefined);
  if (waiting?.waitingReason === undefined) return undefined;
  const what = STARTING.has(waiting.waitingReason) ? "is starting" : `is in ${waiting.waitingReason}`;
  return `${name} ${what}${waiting.image === "" ? "" : ` (image ${waiting.image})`}`;
}

/** Describes each pod that has a waiting container. */
export const describeWaitingPods = (pods: readonly NodePod[]): readonly string[] =>
  pods.flatMap((pod) => describeWaitingContainer(pod) ?? []);
