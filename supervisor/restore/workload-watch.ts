/**
 * After a restore, keeps the node degraded until the backup's Nodes and workloads are running again and a write has
 * succeeded, and reports what is missing.
 */
import { isSimulatorVersion } from "../../k0s/status.ts";
import { createRehearsalRequirementsReader, idOfWorkloadKey } from "./rehearsal-workloads.ts";
import type { HealthProblem } from "../../api/checks/model.ts";
import { formatDefragCommand } from "../../api/messages/datastore.ts";
import { formatRunningWorkload } from "../../api/messages/restored-workload.ts";
import type { RestoreProgress } from "../../api/restore.ts";
import { isQuotaExceededError, writeTestLease } from "../../k0s/datastore/api-server.ts";
import { listBoundVolumes } from "../../k0s/volumes/bound.ts";
import { type ClusterWorkloadState, findMissingWorkloads } from "../../k0s/workload/missing.ts";
import { readClusterWorkloads } from "../../k0s/workload/snapshot.ts";
import { ok } from "../../lib/core/result.ts";
import {
  type PostRestoreWorkloadStatus,
  readRehearsalRecord,
  readRestoreRecord,
  writeRestoreRecord,
} from "../../state/restored.ts";
import { createRestoredAlarmClearer, isRestoredDataStarting } from "./clear-alarms.ts";
import {
  formatMissingWorkerHints,
  formatOlderCopyHints,
  readPostRestoreWorkloadStatus,
  readRestoreProgress,
  RESTORE_WORKLOAD_TIMEOUT_MS,
} from "./progress.ts";
import { deleteOutdatedServingRequests } from "./serving-certificates.ts";
import {
  recordWatcherEvents,
  type Watcher,
  createWatcher,
  type WatcherDependencies,
} from "../node/watch/watch-loop.ts";
import { readLostDirectories } from "../volumes/missing.ts";

export interface RestoredWorkloadWatchDependencies extends Omit<
  WatcherDependencies<"meta" | "baseline" | "operations">,
  "memoryPath"
> {
  /** Returns this node's Node, or undefined on a controller that runs no pods. */
  readonly node: () => { readonly name: string } | undefined;
  /** Polls this node's load balancer immediately and returns true if it reaches no controller. */
  readonly isBalancerDown: () => Promise<boolean>;
  /** Returns the manifest stacks of the document. */
  readonly stacks: () => readonly string[];
}

type Findings = Pick<RestoreProgress, "missing" | "hints" | "stranded" | "alreadyDown">;

const WAITING_POLL_MS = 3_000;
const POLL_MS = 60_000;
/**
 * The workloads must stay healthy this long, because a kubelet renews its lease shortly before it corrects its pods'
 * statuses.
 */
const STABLE_MS = 10_000;
const MAX_LISTED = 20;
const MAX_HINTED_WORKERS = 3;

function formatProgress({ state, missing, hints }: RestoreProgress): string {
  if (state !== "overdue") return ["waiting for the restored workload to run", ...missing].join("; ");
  const summary = `the workload is not running ${RESTORE_WORKLOAD_TIMEOUT_MS / 60_000} minutes after the restore`;
  return [summary, ...missing, ...hints].join("; ");
}

/** Lists the pods that cannot be scheduled, for example because of anti-affinity, although another replica is ready. */
function listSurplusReplicas({ pods }: ClusterWorkloadState): readonly string[] {
  const running = new Set(
    pods.flatMap(({ owner, isReady, isExpected }) => (isReady && isExpected ? (owner ?? []) : [])),
  );
  return pods.flatMap(({ id, owner = "", reason }) => (reason === "Unschedulable" && running.has(owner) ? id : []));
}

export function createRestoredWorkloadWatcher(
  ports: RestoredWorkloadWatchDependencies,
): Watcher & { readonly healthProblems: () => readonly HealthProblem[] } {
  const { host, state } = ports;
  const clearAlarms = createRestoredAlarmClearer(ports);
  const readRehearsalRequirements = createRehearsalRequirementsReader(host, ports.stacks);
  let runningSinceMs: number | undefined;

  /** Lists the pods whose volumes are on a controller that the recovery has removed. */
  async function listStrandedPods({ nodes, pods }: ClusterWorkloadState): Promise<readonly string[]> {
    const controllers = readRestoreRecord(state.meta)?.controllers.map((name) => name.toLowerCase()) ?? [];
    const own = ports.node()?.name;
    const lost = controllers.filter((name) => name !== own && !nodes.some((node) => node.name === name));
    const waiting = pods.filter(({ isExpected, claims }) => isExpected && claims.length > 0);
    const volumes = waiting.length === 0 ? undefined : await listBoundVolumes(host);
    if (volumes?.ok !== true) return [];
    const gone = new Set(volumes.value.flatMap(({ name, node }) => (lost.includes(node) ? name : [])));
    return waiting.flatMap(({ id, claims }) => (claims.some((claim) => gone.has(claim)) ? id : []));
  }

  /** Kubernetes reports only `ContainerCreating` for a pod whose volume has no directory. */
  async function describeAwaitedDirectories({ pods }: ClusterWorkloadState): Promise<readonly string[]> {
    const awaited = new Set(pods.flatMap(({ isExpected, isReady, claims }) => (isExpected && !isReady ? claims : [])));
    return (await readLostDirectories(host))
      .filter(({ name }) => awaited.has(name))
      .map(({ name, path }) => `volume claim ${name}: its directory ${path} is missing`);
  }

  async function inspect(
    { sinceMs, notRunning, isRecovery }: PostRestoreWorkloadStatus,
    untilMs: number,
  ): Promise<Findings> {
    const balancer = (await ports.isBalancerDown()) ? ["this node's load balancer cannot reach any controller"] : [];
    const snapshot = await readClusterWorkloads(host);
    if (!snapshot.ok) return { missing: [`the Kubernetes API: ${snapshot.error.message}`], hints: [] };
    const written = await writeTestLease(host);
    // Without writes no kubelet can report, so the workloads would only be a list of symptoms.
    if (!written.ok) {
      const hint = isQuotaExceededError(written.error) ? formatDefragCommand([]) : "cctl logs NODE k0scontroller";
      return { missing: [`the datastore: ${written.error.message}`], hints: [hint] };
    }
    const name = ports.node()?.name;
    const isNewMachine = readRestoreRecord(state.meta)?.firstBoot !== undefined;
    const ownNode = name === undefined ? undefined : { name, isNewMachine };
    const isRehearsal = readRehearsalRecord(state.meta) !== undefined;
    const lost = isRecovery === true && !isNewMachine ? await listStrandedPods(snapshot.value) : [];
    const stranded = isRehearsal ? listSurplusReplicas(snapshot.value) : lost;
    const criteria = { sinceMs, untilMs, ownNode, stranded: new Set(stranded) };
    const isStrict = isRehearsal && !isSimulatorVersion(state.baseline.get()?.k0sVersion);
    const required = isStrict ? await readRehearsalRequirements(notRunning) : ok({ ignored: notRunning, absent: [] });
    if (!required.ok) return { missing: [`the Kubernetes API: ${required.error.message}`], hints: [] };
    const { ignored, absent } = required.value;
    const found = [...findMissingWorkloads(snapshot.value, { ...criteria, ignored }), ...absent];
    const awaited = new Set(found.map(({ id }) => id));
    const alreadyDown = findMissingWorkloads(snapshot.value, { ...criteria, ignored: [] }).flatMap(({ id }) =>
      awaited.has(id) ? [] : id,
    );
    const wereDown = notRunning.map(idOfWorkloadKey).filter((id) => awaited.has(id));
    const causes = found.length === 0 ? [] : await describeAwaitedDirectories(snapshot.value);
    const uncertified = (await deleteOutdatedServingRequests(host, snapshot.value.nodes)).map(
      (node) => `Node ${node}: its kubelet needs a certificate for its new address`,
    );
    const lines = [...found.map(({ id, reason }) => `${id}: ${reason}`), ...causes, ...uncertified];
    const overflow = lines.length > MAX_LISTED ? [`and ${lines.length - MAX_LISTED} more`] : [];
    const workers = found.flatMap(({ silentNode }) => silentNode ?? []).filter((worker) => worker.name !== name);
    return {
      missing: [...balancer, ...lines.slice(0, MAX_LISTED), ...overflow],
      // In a rehearsal, these commands would act on the original's workers.
      hints: isRehearsal
        ? formatOlderCopyHints(wereDown)
        : formatMissingWorkerHints(workers.slice(0, MAX_HINTED_WORKERS)),
      alreadyDown,
      ...((isRecovery ?? isRehearsal) && { stranded }),
    };
  }

  async function poll(): Promise<void> {
    await clearAlarms();
    const awaited = readPostRestoreWorkloadStatus(state.meta);
    if (awaited === undefined || awaited.state === "finished") return;
    const findings = await inspect(awaited, awaited.dueMs);
    const restored = readRestoreRecord(state.meta);
    // Another restore may have begun while the cluster was listed.
    if (restored?.workload?.sinceMs !== awaited.sinceMs) return;
    const nowMs = host.clock.monotonicMs();
    runningSinceMs = findings.missing.length === 0 ? (runningSinceMs ?? nowMs) : undefined;
    const isFinished = runningSinceMs !== undefined && nowMs - runningSinceMs >= STABLE_MS;
    const isOverdue = runningSinceMs === undefined && host.clock.nowMs() >= awaited.dueMs;
    const next = isFinished ? "finished" : isOverdue ? "overdue" : awaited.state;
    const durationSeconds = Math.round((host.clock.nowMs() - awaited.sinceMs) / 1000);
    const duration = isFinished && restored.rehearsal !== undefined && { durationSeconds };
    const workload = { ...restored.workload, ...findings, ...duration, state: next } as const;
    if (!Bun.deepEquals(workload, restored.workload)) writeRestoreRecord(state.meta, { ...restored, workload });
    if (next === awaited.state) return;
    runningSinceMs = undefined;
    recordWatcherEvents(
      ports,
      isFinished
        ? {
            kind: "restore-finished",
            severity: "info",
            message: restored.rehearsal
              ? "the rehearsal is finished: the workload is running"
              : `the restore is finished: ${formatRunningWorkload(findings)}`,
          }
        : { kind: "restore-overdue", severity: "error", message: formatProgress(workload) },
    );
  }

  // Poll often before the node is in service, because first boot runs in another process that cannot wake this watch.
  const isUrgent = (): boolean =>
    state.meta.get("in-service-at-ms") === undefined ||
    runningSinceMs !== undefined ||
    isRestoredDataStarting(state) ||
    readPostRestoreWorkloadStatus(state.meta)?.state === "waiting";

  return {
    healthProblems() {
      const progress = readRestoreProgress(state.meta);
      return ["none", "finished"].includes(progress.state)
        ? []
        : [{ code: "restore-unfinished", cause: formatProgress(progress) }];
    },
    ...createWatcher(ports, {
      poll,
      pollMs: () => (isUrgent() ? WAITING_POLL_MS : POLL_MS),
      isSlow: true,
      failure: "failed to check the restored workload",
    }),
  };
}
