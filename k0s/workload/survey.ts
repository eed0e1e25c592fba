/**
 * Finds the watched workloads that are short of pods. While all of them are ready, a poll reads only their own
 * statuses: namespaces, Nodes, pods and events are listed only for a workload that is short or has changed.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { type Cause, findEventCause } from "./cause.ts";
import { textAt } from "./fields.ts";
import { HEALTH_LABEL, type UnreadyWorkload, type WorkloadOrigin } from "./model.ts";
import { type NodeStatus, parseNodeStatus, parsePodStatus, readHealthLabel, type WorkloadStatus } from "./parse.ts";
import {
  type ClusterCircumstances,
  evaluateWorkload,
  isActivePod,
  type Shortage,
  type ShortageMemory,
  type WorkloadEvidence,
} from "./shortage.ts";
import { listAllPages } from "./snapshot.ts";
import { createWorkloadLister, type ListedWorkload } from "./watched.ts";

export interface SurveySettings {
  /** The manifest stacks of the document. */
  readonly stacks: readonly string[];
  /** True if the operator installs the CNI. */
  readonly hasCustomCni: boolean;
  readonly maxPauseMs: number;
}

export interface SurveyFinding extends Pick<Shortage, "verdict" | "cause"> {
  readonly workload: UnreadyWorkload;
  /** If Corium has stopped the workload, the command that continues and starts it. */
  readonly resumeCommand?: string;
  /** True if the workload should exist, and does not. */
  readonly isMissing?: true;
}

export interface Survey {
  readonly listed: readonly ListedWorkload[];
  readonly findings: readonly SurveyFinding[];
  /** True if pods are waiting for the cluster's first Node. */
  readonly awaitsWorker: boolean;
}

interface WatchedWorkload extends ListedWorkload {
  readonly origin: WorkloadOrigin;
}

/** Pods are listed for at most this many workloads in one poll. The others are reported without a cause. */
const MAX_EXPLAINED_WORKLOADS = 30;
/** Events are read for at most this many pods of a workload. */
const MAX_EXPLAINED_PODS = 3;

const hasTooFewPods = ({ ready, wanted, isRollingOut }: WorkloadStatus): boolean => ready < wanted || isRollingOut;

/** Leaves out the excluded workloads. A workload's own label beats that of its namespace, which it otherwise gets. */
async function selectWatched(
  host: Host,
  workloads: readonly ListedWorkload[],
): Promise<Result<readonly WatchedWorkload[], AppError>> {
  const namespaces = workloads.every(({ label }) => label !== undefined)
    ? ok([])
    : await listAllPages(
        host,
        "/api/v1/namespaces",
        (namespace) => [textAt(namespace, "metadata", "name"), readHealthLabel(namespace)] as const,
        { labelSelector: HEALTH_LABEL },
      );
  if (!namespaces.ok) return namespaces;
  const labels = new Map(namespaces.value);
  return ok(
    workloads.flatMap((workload) => {
      const label = workload.label ?? labels.get(workload.namespace);
      return label === "exclude" ? [] : { ...workload, label, origin: workload.origin ?? "label" };
    }),
  );
}

/**
 * Selects the watched workloads that are declared or labeled `include`. A check that can fail a command uses only these,
 * so that an application that is not in the file fails no apply and no rehearsal.
 */
export async function selectRequired(
  host: Host,
  workloads: readonly ListedWorkload[],
): Promise<Result<readonly WatchedWorkload[], AppError>> {
  const watched = await selectWatched(host, workloads);
  return watched.ok
    ? ok(watched.value.filter(({ origin, label }) => origin !== "label" || label === "include"))
    : watched;
}

/** Events only refine a cause, so a failure to list them is ignored. */
async function readEventCause(host: Host, namespace: string, uid: string): Promise<Cause | undefined> {
  const fieldSelector = `involvedObject.uid=${uid}`;
  const events = await listAllPages(host, `/api/v1/namespaces/${namespace}/events`, (each) => each, { fieldSelector });
  return events.ok ? findEventCause(events.value) : undefined;
}

async function readEvidence(host: Host, workload: WorkloadStatus): Promise<Result<WorkloadEvidence, AppError>> {
  const { id, kind, namespace, name, uid, selector, wanted } = workload;
  const selectors = kind === "Pod" ? { fieldSelector: `metadata.name=${name}` } : { labelSelector: selector };
  const listed = await listAllPages(host, `/api/v1/namespaces/${namespace}/pods`, parsePodStatus, selectors);
  if (!listed.ok) return listed;
  const own = listed.value.filter((pod) => pod.workload === id);
  // The pods of an adopted ReplicaSet do not name their Deployment, so only its status counts them.
  if (own.length === 0 && !hasTooFewPods(workload)) return ok({ pods: undefined });
  const creating = own.filter((pod) => isActivePod(pod) && pod.cause.kind === "creating");
  const causes = new Map<string, Cause | undefined>();
  for (const pod of creating.slice(0, MAX_EXPLAINED_PODS))
    causes.set(pod.uid, await readEventCause(host, namespace, pod.uid));
  const [sample] = causes.values();
  const pods = own.map((pod) =>
    creating.includes(pod) ? { ...pod, cause: (causes.has(pod.uid) ? causes.get(pod.uid) : sample) ?? pod.cause } : pod,
  );
  const lacksPods = (kind === "StatefulSet" || kind === "DaemonSet") && own.length < wanted;
  const cause = lacksPods ? await readEventCause(host, namespace, uid) : undefined;
  return ok({ pods, ...(cause?.kind === "error" && { failure: cause }) });
}

function describeCircumstances(
  nodes: readonly NodeStatus[] | undefined,
  evidence: readonly WorkloadEvidence[],
  { hasCustomCni, maxPauseMs }: SurveySettings,
): Omit<ClusterCircumstances, "nowMs"> {
  const pods = evidence.flatMap((each) => each.pods ?? []);
  return {
    nodes: nodes ?? [],
    isDraining:
      nodes?.some(({ isCordoned }) => isCordoned) === true && pods.some(({ cause }) => cause.kind === "unschedulable"),
    cannotRunPods: nodes?.every(({ lacksCni }) => hasCustomCni && lacksCni) === true,
    maxPauseMs,
  };
}

function toFinding(
  { namespace, name, kind, origin }: WatchedWorkload,
  { message, verdict, cause, isDrained, downNodes = [] }: Omit<Shortage, "memory">,
): SurveyFinding {
  const details = { ...(isDrained === true && { isDrained }), ...(downNodes.length > 0 && { downNodes }) };
  return { workload: { name: `${namespace}/${name}`, kind, origin, message, ...details }, verdict, cause };
}

/** Only the document's rollouts are waited for. k0s's CoreDNS never finishes one in a cluster that has shrunk to one Node. */
const ignoreForeignRollout = (workload: ListedWorkload): ListedWorkload =>
  workload.origin === "document" || workload.status === undefined
    ? workload
    : { ...workload, status: { ...workload.status, isRollingOut: false } };

/** Creates a function that polls the cluster once. It remembers the shortages of the previous poll. */
export function createWorkloadSurvey(host: Host): (settings: SurveySettings) => Promise<Result<Survey, AppError>> {
  const listWorkloads = createWorkloadLister(host);
  let memories = new Map<string, ShortageMemory>();
  /** The version of each declared workload at the previous poll. */
  let versions = new Map<string, string>();
  const versionOf = ({ status }: ListedWorkload): string => `${status?.uid} ${status?.generation}`;
  const urgencyOf = (status: WorkloadStatus): number =>
    Number(hasTooFewPods(status) || (memories.get(status.id)?.loops.size ?? 0) > 0);
  const needsAttention = (workload: ListedWorkload): boolean =>
    workload.status === undefined ||
    hasTooFewPods(workload.status) ||
    workload.status.stoppedFor !== undefined ||
    memories.has(workload.id) ||
    (workload.origin !== undefined && versions.get(workload.id) !== versionOf(workload));

  return async (settings) => {
    const listed = await listWorkloads(settings.stacks);
    if (!listed.ok) return listed;
    const watched = await selectWatched(host, listed.value.map(ignoreForeignRollout).filter(needsAttention));
    if (!watched.ok) return watched;
    const unsettled = watched.value
      .flatMap(({ status }) => status ?? [])
      .toSorted((a, b) => urgencyOf(b) - urgencyOf(a));
    const nodes = unsettled.length === 0 ? ok(undefined) : await listAllPages(host, "/api/v1/nodes", parseNodeStatus);
    if (!nodes.ok) return nodes;
    const evidence = new Map<string, WorkloadEvidence>();
    const awaitsWorker = nodes.value?.length === 0;
    // Without a Node, every pod is Unschedulable.
    for (const status of awaitsWorker ? [] : unsettled.slice(0, MAX_EXPLAINED_WORKLOADS)) {
      const read = await readEvidence(host, status);
      if (!read.ok) return read;
      evidence.set(status.id, read.value);
    }

    const nowMs = host.clock.monotonicMs();
    const cluster = { ...describeCircumstances(nodes.value, [...evidence.values()], settings), nowMs };
    const previous = memories;
    memories = new Map();
    versions = new Map(listed.value.flatMap((each) => (each.origin === undefined ? [] : [[each.id, versionOf(each)]])));
    const findings = watched.value.flatMap((workload) => {
      const { id, kind, status } = workload;
      if (status === undefined)
        return { ...toFinding(workload, { message: `${kind} not found`, verdict: "fault" }), isMissing: true as const };
      if (status.stoppedFor !== undefined) {
        const { holder, command } = status.stoppedFor;
        const message = `stopped for an unfinished change: ${holder}`;
        return { ...toFinding(workload, { message, verdict: "fault" }), resumeCommand: command };
      }
      const shortage = evaluateWorkload(status, evidence.get(id) ?? { pods: undefined }, cluster, previous.get(id));
      if (shortage === undefined) return [];
      memories.set(id, shortage.memory);
      return toFinding(workload, shortage);
    });
    return ok({ listed: listed.value, findings, awaitsWorker });
  };
}
