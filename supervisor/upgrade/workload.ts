/**
 * Decides whether the pods that ran before an upgrade run again. Pure.
 *
 * Pods are compared by workload, because a new k0s replaces its own pods and a controller may replace any. A workload must have
 * as many working pods on this node as before, or as many as it still has here: a pod that left the node is not missed.
 */
import { describeWaiting, type NodeContainer, type NodePod } from "../../k0s/membership/pods.ts";

/** A pod as it was before the reboot. Stored in the trial's record, so fields are only added. */
export interface RecordedPod {
  readonly uid: string;
  readonly workload: string;
  /** `started`: its containers must start again, but may crash or stay unready. `nothing`: it was broken already. */
  readonly expected: "ready" | "started" | "nothing";
}

/** The kubelet, too, takes a container for recovered when it has run this long. */
const RECOVERED_MS = 10 * 60_000;

const isService = (pod: NodePod): boolean => !pod.isBatch && !pod.isLeaving;

/** The API server shows a container as running until a kubelet says otherwise, so only a start in this boot counts. */
const hasStarted = ({ runs }: NodeContainer, bootedAtMs: number): boolean =>
  runs.some(({ startedAtMs }) => startedAtMs >= bootedAtMs);

function meets(pod: NodePod, expected: "ready" | "started", bootedAtMs: number): boolean {
  const isGood = (container: NodeContainer): boolean =>
    hasStarted(container, bootedAtMs) && (expected === "started" || (container.isRunning && container.isReady));
  return pod.failure === undefined && pod.containers.length > 0 && pod.containers.every(isGood);
}

/** A container in a crash loop runs now and then, so its state at one moment does not show the loop. */
const crashedShortlyBefore = ({ containers }: NodePod, atMs: number, bootedAtMs: number): boolean =>
  containers
    .flatMap(({ runs }) => runs)
    .some(
      ({ startedAtMs, finishedAtMs = Infinity, hasExited }) =>
        hasExited && startedAtMs >= bootedAtMs && finishedAtMs <= atMs && atMs - finishedAtMs < RECOVERED_MS,
    );

/** Records what the pods must do after the reboot. */
export function recordPods(pods: readonly NodePod[], nowMs: number, bootedAtMs: number): readonly RecordedPod[] {
  return record(pods, (pod) => {
    // The clock may have been set since the containers started, so here any start counts.
    if (!meets(pod, "ready", 0)) return "nothing";
    return crashedShortlyBefore(pod, nowMs, bootedAtMs) ? "started" : "ready";
  });
}

/** The reboot and a first crash after it explain two restarts. */
const RESTARTS_OF_A_REBOOT = 2;

/**
 * Reconstructs the record for a release that recorded only which pods were waiting, from the first pod list after the reboot.
 * `askedAtMs` is when the upgrade began.
 */
export function inferPods(
  pods: readonly NodePod[],
  waitingPods: readonly string[],
  askedAtMs: number,
): readonly RecordedPod[] {
  const waiting = new Set(waitingPods.map((text) => text.split(" ")[0]));
  return record(pods, (pod) => {
    const isNew = (pod.acceptedAtMs ?? Infinity) > askedAtMs;
    const wasUnready = (pod.notReadySinceMs ?? Infinity) < askedAtMs;
    if (isNew || wasUnready || waiting.has(pod.name) || pod.failure !== undefined) return "nothing";
    const mayLoop =
      crashedShortlyBefore(pod, askedAtMs, 0) || pod.containers.some(({ restarts }) => restarts > RESTARTS_OF_A_REBOOT);
    return mayLoop ? "started" : "ready";
  });
}

/** Leaves out the workloads of which nothing is expected. */
function record(pods: readonly NodePod[], expect: (pod: NodePod) => RecordedPod["expected"]): readonly RecordedPod[] {
  const all = pods.filter(isService).map((pod) => ({ uid: pod.uid, workload: pod.workload, expected: expect(pod) }));
  const working = new Set(all.filter(({ expected }) => expected !== "nothing").map(({ workload }) => workload));
  return all.filter(({ workload }) => working.has(workload));
}

/** Describes each pod that keeps its workload from running as it did before. */
export function findStoppedPods(
  before: readonly RecordedPod[],
  now: readonly NodePod[],
  bootedAtMs: number,
): readonly string[] {
  const present = Map.groupBy(now.filter(isService), ({ workload }) => workload);
  return [...Map.groupBy(before, ({ workload }) => workload)].flatMap(([workload, recorded]) => {
    const known = new Map(recorded.map(({ uid, expected }) => [uid, expected]));
    const ofReplacement = recorded.some(({ expected }) => expected === "ready") ? "ready" : "started";
    let missing = recorded.filter(({ expected }) => expected !== "nothing").length;
    const stopped: NodePod[] = [];
    for (const pod of present.get(workload) ?? []) {
      const expected = known.get(pod.uid) ?? ofReplacement;
      // A kubelet may reject a pod right after a boot, before its devices are back. What counts then is the replacement.
      const isExcused = expected === "nothing" || (pod.failure !== undefined && known.has(pod.uid));
      if (meets(pod, expected === "nothing" ? "ready" : expected, bootedAtMs)) missing -= 1;
      else if (!isExcused) stopped.push(pod);
    }
    return stopped.slice(0, Math.max(0, missing)).map((pod) => describeStopped(pod, bootedAtMs));
  });
}

function describeStopped(pod: NodePod, bootedAtMs: number): string {
  const { namespace, name, failure, containers } = pod;
  if (failure !== undefined) return `${namespace}/${name} has failed (${failure})`;
  const waiting = describeWaiting(pod);
  if (waiting !== undefined) return `${namespace}/${waiting}`;
  if (!meets(pod, "started", bootedAtMs)) return `${namespace}/${name} has not started since the boot`;
  return `${namespace}/${name} ${containers.every(({ isRunning }) => isRunning) ? "is not ready" : "has exited"}`;
}
