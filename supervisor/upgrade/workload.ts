/**
 * Determines whether the pods that ran before an upgrade are running again. This file is pure.
 *
 * Pods are compared by workload, because a new k0s replaces its own pods and a controller may replace any pod. A
 * workload must have as many working pods on this node as before, or as many as it still has here. A pod that left the
 * node does not count as missing.
 */
import { describeWaitingContainer, type PodContainerStatus, type NodePod } from "../../k0s/membership/pods.ts";

/**
 * What is expected of a pod after the upgrade reboot. It is stored in the trial record, so fields may only be added.
 */
export interface PodExpectation {
  readonly uid: string;
  readonly workload: string;
  /**
   * `started` means that its containers must start again but may crash or stay unready. `nothing` means that it was
   * already broken.
   */
  readonly expected: "ready" | "started" | "nothing";
}

/** The kubelet also considers a container recovered once it has run this long. */
const RECOVERED_MS = 10 * 60_000;

const isLongRunning = (pod: NodePod): boolean => !pod.isBatch && !pod.isLeaving;

/** The API server shows a container as running until a kubelet updates it, so only a start during this boot counts. */
const hasStarted = ({ runs }: PodContainerStatus, bootedAtMs: number): boolean =>
  runs.some(({ startedAtMs }) => startedAtMs >= bootedAtMs);

function meetsExpectation(pod: NodePod, expected: "ready" | "started", bootedAtMs: number): boolean {
  const isGood = (container: PodContainerStatus): boolean =>
    hasStarted(container, bootedAtMs) && (expected === "started" || (container.isRunning && container.isReady));
  return pod.failure === undefined && pod.containers.length > 0 && pod.containers.every(isGood);
}

/**
 * Checks for a recent crash. A crash-looping container runs intermittently, so its current state alone does not reveal
 * the loop.
 */
const crashedShortlyBefore = ({ containers }: NodePod, atMs: number, bootedAtMs: number): boolean =>
  containers
    .flatMap(({ runs }) => runs)
    .some(
      ({ startedAtMs, finishedAtMs = Infinity, hasExited }) =>
        hasExited && startedAtMs >= bootedAtMs && finishedAtMs <= atMs && atMs - finishedAtMs < RECOVERED_MS,
    );

/** Records what is expected of each pod after the reboot. */
export function buildPodExpectations(
  pods: readonly NodePod[],
  nowMs: number,
  bootedAtMs: number,
): readonly PodExpectation[] {
  return buildExpectations(pods, (pod) => {
    // The clock may have been adjusted since the containers started, so any start time counts here.
    if (!meetsExpectation(pod, "ready", 0)) return "nothing";
    return crashedShortlyBefore(pod, nowMs, bootedAtMs) ? "started" : "ready";
  });
}

/** Omits any workload whose pods were all broken. */
function buildExpectations(
  pods: readonly NodePod[],
  expect: (pod: NodePod) => PodExpectation["expected"],
): readonly PodExpectation[] {
  const all = pods
    .filter(isLongRunning)
    .map((pod) => ({ uid: pod.uid, workload: pod.workload, expected: expect(pod) }));
  const working = new Set(all.filter(({ expected }) => expected !== "nothing").map(({ workload }) => workload));
  return all.filter(({ workload }) => working.has(workload));
}

/** Describes each pod that keeps its workload from running as it did before. */
export function findPodRegressions(
  before: readonly PodExpectation[],
  now: readonly NodePod[],
  bootedAtMs: number,
): readonly string[] {
  const present = Map.groupBy(now.filter(isLongRunning), ({ workload }) => workload);
  return [...Map.groupBy(before, ({ workload }) => workload)].flatMap(([workload, recorded]) => {
    const known = new Map(recorded.map(({ uid, expected }) => [uid, expected]));
    const replacementExpectation = recorded.some(({ expected }) => expected === "ready") ? "ready" : "started";
    let missing = recorded.filter(({ expected }) => expected !== "nothing").length;
    const stopped: NodePod[] = [];
    for (const pod of present.get(workload) ?? []) {
      const expected = known.get(pod.uid) ?? replacementExpectation;
      // A kubelet may reject a pod right after boot, before its devices are back. The replacement pod is evaluated
      // instead.
      const isExcused = expected === "nothing" || (pod.failure !== undefined && known.has(pod.uid));
      if (meetsExpectation(pod, expected === "nothing" ? "ready" : expected, bootedAtMs)) missing -= 1;
      else if (!isExcused) stopped.push(pod);
    }
    return stopped.slice(0, Math.max(0, missing)).map((pod) => describeStopped(pod, bootedAtMs));
  });
}

function describeStopped(pod: NodePod, bootedAtMs: number): string {
  const { namespace, name, failure, containers } = pod;
  if (failure !== undefined) return `${namespace}/${name} has failed (${failure})`;
  const waiting = describeWaitingContainer(pod);
  if (waiting !== undefined) return `${namespace}/${waiting}`;
  if (!meetsExpectation(pod, "started", bootedAtMs)) return `${namespace}/${name} has not started since the reboot`;
  return `${namespace}/${name} ${containers.every(({ isRunning }) => isRunning) ? "is not ready" : "has exited"}`;
}
