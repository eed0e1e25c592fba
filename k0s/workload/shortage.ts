/** Decides from one poll and the previous one whether a workload is short of pods, why, and whether that is a fault. */
import { type Cause, pickMostUsefulCause } from "./cause.ts";
import type { NodeStatus, PodStatus, WorkloadStatus } from "./parse.ts";

/** A pod without a readiness probe is Ready from its first moment, so it has to stay ready this long, with no restart. */
const SETTLE_MS = 15_000;
/** A crash loop is over when the container has outlived its last run by this much. */
const CRASH_MARGIN_MS = 60_000;
const MAX_CRASH_RUN_MS = 4 * 60_000;
/** The extra time for an image pull or a startup probe. */
const SLOW_START_MS = 10 * 60_000;
/** The extra time for one step of a rollout or for the reboot of a Node, while other pods do the work. */
const PARTIAL_MS = 3 * 60_000;
/** A pod that was created within this time of an eviction is taken for the replacement. */
const REPLACEMENT_MS = 60_000;

interface CrashLoop {
  readonly cause: Cause;
  readonly restarts: number;
  readonly lastSeenMs: number;
}

/** What is kept of a workload from one poll to the next. All times are monotonic. */
export interface ShortageMemory {
  readonly sinceMs: number;
  /** The workload's generation and count of updated pods, which change as a rollout goes on. */
  readonly progress: string;
  readonly progressMs: number;
  /** Set while all pods are ready: since when they have been so with this total of restarts. */
  readonly ready?: { readonly sinceMs: number; readonly restarts: number };
  /** The pods that were seen in a crash loop, by UID. */
  readonly loops: ReadonlyMap<string, CrashLoop>;
}

export interface Shortage {
  readonly message: string;
  /**
   * `fault`: too few pods are ready. `recovering`: they are ready, but not for long enough to end a fault. `expected`:
   * no fault, or not yet.
   */
  readonly verdict: "fault" | "recovering" | "expected";
  readonly cause?: Cause | undefined;
  readonly isDrained?: boolean;
  readonly downNodes?: readonly string[];
  readonly memory: ShortageMemory;
}

export interface ClusterCircumstances {
  readonly nodes: readonly NodeStatus[];
  /** True if a Node is cordoned and some pod has nowhere to go. */
  readonly isDraining: boolean;
  /** True if the cluster has no worker, or still waits for the CNI that the operator installs. */
  readonly cannotRunPods: boolean;
  /** The longest time for which a volume backup may pause a pod. */
  readonly maxPauseMs: number;
  readonly nowMs: number;
}

export interface WorkloadEvidence {
  /** The workload's pods, or undefined if they were not listed. */
  readonly pods: readonly PodStatus[] | undefined;
  /** Why the workload's controller cannot create a pod. */
  readonly failure?: Cause | undefined;
}

interface UnreadyPod {
  readonly pod: PodStatus;
  readonly cause: Cause;
}

export const isActivePod = ({ isDeleted, hasEnded }: PodStatus): boolean => !isDeleted && !hasEnded;

function trackCrashLoops(
  pods: readonly PodStatus[],
  known: ShortageMemory["loops"] | undefined,
  nowMs: number,
): ShortageMemory["loops"] {
  const loops = new Map<string, CrashLoop>();
  for (const { uid, cause, restarts } of pods.filter(isActivePod)) {
    const loop = known?.get(uid);
    if (cause.kind === "crash") loops.set(uid, { cause, restarts, lastSeenMs: nowMs });
    else if (loop === undefined || cause.kind === "error") continue;
    else if (restarts > loop.restarts) loops.set(uid, { ...loop, restarts, lastSeenMs: nowMs });
    else if (nowMs - loop.lastSeenMs < Math.min(loop.cause.runMs ?? 0, MAX_CRASH_RUN_MS) + CRASH_MARGIN_MS)
      loops.set(uid, loop);
  }
  return loops;
}

/** Lists the pods that explain a shortage. A deleted pod stays on a Node that is down, and explains its replacement. */
function listUnreadyPods(
  pods: readonly PodStatus[],
  loops: ShortageMemory["loops"],
  nodes: readonly NodeStatus[],
): readonly UnreadyPod[] {
  const down = new Set(nodes.flatMap(({ name, isDown }) => (isDown ? name : [])));
  const evictions = pods.flatMap(({ evictedAtMs }) => evictedAtMs ?? []);
  return pods.flatMap((pod): readonly UnreadyPod[] => {
    if (pod.hasEnded) return pod.workload.startsWith("Pod ") ? [{ pod, cause: pod.cause }] : [];
    if (down.has(pod.node ?? "")) return [{ pod, cause: { kind: "node-down", text: `Node ${pod.node} is down` } }];
    if (pod.isDeleted) return [{ pod, cause: { kind: "starting", text: "Terminating" } }];
    const cause = loops.get(pod.uid)?.cause ?? (pod.isReady ? undefined : pod.cause);
    if (cause === undefined) return [];
    if (cause.kind === "crash" || cause.kind === "error") return [{ pod, cause }];
    const isReplacement = evictions.some((atMs) => Math.abs(pod.createdAtMs - atMs) < REPLACEMENT_MS);
    return [{ pod, cause: isReplacement ? { ...cause, text: `Evicted, then ${cause.text}` } : cause }];
  });
}

function isExplainedByCordon({ pod, cause }: UnreadyPod, { nodes, isDraining }: ClusterCircumstances): boolean {
  if (cause.kind === "unschedulable") return isDraining;
  const isOnCordonedNode = nodes.some(({ name, isCordoned }) => isCordoned && name === pod.node);
  // What stays on a drained Node may fail for lack of what has left, such as DNS.
  return isOnCordonedNode && (isDraining || pod.isDeleted || cause.kind === "node-down");
}

/** Returns true while a cause that normally ends by itself has not had its time. */
function deservesPatience(
  { pod, cause: { kind } }: UnreadyPod,
  isPartial: boolean,
  { sinceMs, progressMs }: ShortageMemory,
  { nowMs, maxPauseMs, cannotRunPods }: ClusterCircumstances,
): boolean {
  if (kind === "crash" || kind === "error") return false;
  if (cannotRunPods && ["unschedulable", "no-network", "creating"].includes(kind)) return true;
  if (kind === "slow-start") return nowMs - (isPartial ? progressMs : sinceMs) < SLOW_START_MS;
  if (kind === "probe" && pod.hasClaims && nowMs - sinceMs < maxPauseMs) return true;
  return isPartial && kind !== "unschedulable" && nowMs - progressMs < PARTIAL_MS;
}

function listDownNodes(unready: readonly UnreadyPod[], nodes: readonly NodeStatus[]): readonly string[] {
  const kinds = unready.map(({ cause }) => cause.kind);
  if (kinds.length === 0 || kinds.some((kind) => kind !== "node-down" && kind !== "unschedulable")) return [];
  const used = unready.flatMap(({ pod }) => pod.node ?? []);
  return nodes.flatMap(({ name, isDown }) => (isDown && (used.length === 0 || used.includes(name)) ? name : []));
}

/** Returns undefined once all of the workload's pods are ready, current and settled. */
export function evaluateWorkload(
  workload: WorkloadStatus,
  { pods, failure = workload.failure }: WorkloadEvidence,
  cluster: ClusterCircumstances,
  before: ShortageMemory | undefined,
): Shortage | undefined {
  const { wanted, generation, updated, isRollingOut } = workload;
  const { nowMs, nodes } = cluster;
  if (wanted === 0 && !isRollingOut) return undefined;
  const progress = `${generation} ${updated}`;
  const memory: ShortageMemory = {
    sinceMs: before?.sinceMs ?? nowMs,
    progress,
    progressMs: before?.progress === progress ? before.progressMs : nowMs,
    loops: trackCrashLoops(pods ?? [], before?.loops, nowMs),
  };
  const unready = listUnreadyPods(pods ?? [], memory.loops, nodes);
  const running = pods?.filter((pod) => isActivePod(pod) && !unready.some((each) => each.pod === pod));
  const ready = Math.min(wanted, running?.length ?? workload.ready);
  const count = `${ready} of ${wanted} pods ready`;
  if (ready === wanted && !isRollingOut) {
    const restarts = running?.reduce((sum, pod) => sum + pod.restarts, 0) ?? 0;
    const sinceMs = before?.ready?.restarts === restarts ? before.ready.sinceMs : nowMs;
    if (nowMs - sinceMs >= SETTLE_MS) return undefined;
    return {
      message: `${count}, but not yet for ${SETTLE_MS / 1000} s`,
      verdict: "recovering",
      memory: { ...memory, ready: { sinceMs, restarts } },
    };
  }

  const cause = pickMostUsefulCause([...unready.map((each) => each.cause), ...(failure ? [failure] : [])]);
  const why = cause?.text ?? (pods === undefined ? undefined : "no pod has been created");
  const cordoned = unready.filter((each) => isExplainedByCordon(each, cluster));
  const isExplained = failure === undefined && unready.length > 0;
  const isDrained = pods === undefined ? cluster.isDraining : isExplained && cordoned.length === unready.length;
  // The time for a slow start begins only when a pod has somewhere to start.
  const isOnHold = isDrained || cluster.cannotRunPods || ready === wanted;
  const next = isOnHold ? { ...memory, sinceMs: nowMs } : memory;
  const common = { cause, isDrained, downNodes: listDownNodes(unready, nodes), memory: next };
  if (ready === wanted) {
    const message = `the rollout has not finished${cause === undefined ? "" : ` (${cause.text})`}`;
    return { ...common, message, verdict: "expected" };
  }

  const isTolerated = (each: UnreadyPod): boolean =>
    cordoned.includes(each) || deservesPatience(each, ready > 0, memory, cluster);
  const isExpected =
    pods === undefined ? isDrained || cluster.cannotRunPods : isExplained && unready.every(isTolerated);
  const isUpForNow = unready.filter(({ pod }) => pod.isReady && memory.loops.has(pod.uid)).length >= wanted - ready;
  const verdict = isExpected ? "expected" : isUpForNow ? "recovering" : "fault";
  return { ...common, message: why === undefined ? count : `${count} (${why})`, verdict };
}
