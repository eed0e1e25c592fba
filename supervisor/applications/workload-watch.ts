/**
 * Checks on a controller that the cluster's workloads have their pods ready, and that the components which report this
 * are running themselves.
 */
import { isSimulatorVersion } from "../../k0s/status.ts";
import type { HealthProblem } from "../../api/checks/model.ts";
import type { CheckCode } from "../../api/checks/table.ts";
import type { Document } from "../../config/document.ts";
import { canHaveMultipleControllers } from "../../diff/cluster-content.ts";
import { STOP_ANNOTATION } from "../../k0s/applications/model.ts";
import type { AddonReport } from "../../k0s/charts/report.ts";
import { usesCni } from "../../k0s/pod-network.ts";
import { createControlPlaneProbe } from "../../k0s/workload/control-plane.ts";
import type { UnreadyWorkload, WorkloadOrigin, WorkloadReport } from "../../k0s/workload/model.ts";
import { createWorkloadSurvey, type Survey, type SurveyFinding } from "../../k0s/workload/survey.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { isSameJson } from "../../lib/core/canonical-json.ts";
import { readRehearsalRecord } from "../../state/restored.ts";
import { type CheckReading, createCheckWatcher, type HealthSource } from "../node/watch/check-watch.ts";
import type { Watcher, WatcherDependencies } from "../node/watch/watch-loop.ts";
import { readRestoreProgress } from "../restore/progress.ts";

export interface WorkloadWatchDependencies extends WatcherDependencies<"meta" | "baseline"> {
  /** Returns undefined until the node is in service. */
  readonly document: () => Document | undefined;
  /** Returns the names of the document's manifest stacks. */
  readonly stacks: () => readonly string[];
  readonly addons: () => readonly AddonReport[] | undefined;
  /** Returns true while a manifest that the last operation wrote may have been rejected unnoticed. */
  readonly areManifestsUnchecked: () => boolean;
}

export interface WorkloadWatcher extends Watcher, Required<HealthSource> {
  /** Returns the workloads that are not ready now, or undefined if this node watches none. */
  readonly report: () => WorkloadReport | undefined;
  /** Returns all workloads of the cluster, unless the last poll failed to list them. */
  readonly listed: () => Survey["listed"] | undefined;
}

const POLL_MS = 60_000;
/** The pause while something is not ready. It is shortest while `cctl cluster apply` may be waiting for a change. */
const RECHECK_MS = { recent: 5_000, lasting: 20_000 } as const;
const RECENT_MS = 3 * 60_000;
/** Nothing counts as a fault this soon after a boot or a creation, or for longer while images are being pulled. */
const STARTUP_MS = { plain: 150_000, pulling: 15 * 60_000 } as const;
const MAX_CHECKS = 10;
const MAX_LISTED = 30;

const CODES: Readonly<Record<WorkloadOrigin, CheckCode>> = {
  k0s: "system-workload-down",
  document: "workload-down",
  label: "labeled-workload-down",
};

function toReading({ workload, verdict, cause, resumeCommand, isMissing }: SurveyFinding): CheckReading {
  const { name, kind, origin, message } = workload;
  if (resumeCommand !== undefined) {
    const fix = `unless the change is still running, continue it with \`${resumeCommand}\`; to give it up, remove the annotation ${STOP_ANNOTATION} and start the workload with kubectl`;
    return { code: CODES[origin], subject: name, cause: message, fix, summary: `${name} is stopped` };
  }
  const [namespace, object] = name.split("/");
  const target = `-n ${namespace} ${kind.toLowerCase()}/${object}`;
  const fix = isMissing
    ? "restart k0s to create it again (`cctl restart NODE k0scontroller`); for an add-on, apply a change to its values"
    : cause?.kind === "crash"
      ? `see why it exits with \`kubectl logs ${target} --all-containers --previous\``
      : `see the details with \`kubectl describe pods -n ${namespace}\` and \`kubectl events -n ${namespace}\``;
  // The count of pods is left out, so that the line on the console has room for the cause.
  const isSubsiding = verdict === "recovering";
  const summary =
    isSubsiding && cause === undefined
      ? `${name} has just started`
      : `${name} is not ready (${cause?.text ?? message})`;
  return { code: CODES[origin], subject: name, cause: message, fix, summary, isSubsiding };
}

function capChecks(problems: readonly HealthProblem[]): readonly HealthProblem[] {
  const hidden = problems.filter(({ code }) => Object.values(CODES).includes(code)).slice(MAX_CHECKS);
  if (hidden.length === 0) return problems;
  const cause = `${hidden.length} more ${hidden.length === 1 ? "workload is" : "workloads are"} not ready`;
  return [...problems.filter((problem) => !hidden.includes(problem)), { code: "more-workloads-down", cause }];
}

function findMaxPauseMs({ backup }: Document): number {
  const { maxPauseSeconds = 0, overrides = [] } = backup?.volumes ?? {};
  return Math.max(maxPauseSeconds, ...overrides.map((override) => override.maxPauseSeconds ?? 0)) * 1000;
}

/** What `cctl cluster apply` waits for comes first, so that the limit never hides all of it. */
function listForReport(findings: readonly SurveyFinding[]): readonly UnreadyWorkload[] {
  const isMinor = ({ origin, isDrained, downNodes }: UnreadyWorkload): number =>
    Number(origin === "label" || isDrained === true || downNodes !== undefined);
  const workloads = findings.map(({ workload }) => workload);
  return workloads.toSorted((a, b) => isMinor(a) - isMinor(b)).slice(0, MAX_LISTED);
}

export function createWorkloadWatcher(watch: WorkloadWatchDependencies): WorkloadWatcher {
  const { host, state } = watch;
  const survey = createWorkloadSurvey(host);
  const probeControlPlane = createControlPlaneProbe(host);
  let latest: (WorkloadReport & { readonly revision: string }) | undefined;
  let readings: readonly CheckReading[] | undefined;
  let listed: Survey["listed"] | undefined;
  let endedOperations = 0;
  /** The monotonic time of the boot, or of the last poll at which the node or its cluster was not ready for pods. */
  let startedMs = 0;
  let changedMs = 0;

  /** Changes whenever the cluster may have got new workloads from this node. */
  const readRevision = (): string =>
    [
      endedOperations,
      ...(watch.addons() ?? []).map(({ name, state: stage, version }) => [name, stage, version]),
    ].join();

  /** The simulator runs no pods, and a rehearsal is checked against its backup. */
  function findWatchedDocument(): Document | undefined {
    const document = watch.document();
    if (document === undefined || document.role === "worker") return undefined;
    const isSimulated = isSimulatorVersion(state.baseline.get()?.k0sVersion);
    return isSimulated || readRehearsalRecord(state.meta) !== undefined ? undefined : document;
  }

  function isStartingUp(findings: Survey["findings"]): boolean {
    const isPulling = findings.some(({ cause }) => cause?.isPull === true);
    const limitMs = isPulling && checks.healthProblems().length === 0 ? STARTUP_MS.pulling : STARTUP_MS.plain;
    return host.clock.monotonicMs() - startedMs < limitMs;
  }

  /** The last faults stay, because nothing shows that they have ended. */
  async function readAfterFailure(error: AppError, revision: string): Promise<readonly CheckReading[]> {
    listed = undefined;
    const cause = `failed to list the workloads: ${error.message}`;
    latest = { notReady: latest?.notReady ?? [], unknown: cause, revision };
    const kept = (readings ?? checks.healthProblems())
      .filter(({ code }) => code !== "workloads-unknown")
      .map((problem) => ({ ...problem, isSubsiding: true }));
    const unit = await host.systemd.status("k0scontroller.service");
    const isStopped = unit.ok && unit.value.activeState !== "active";
    return isStopped || isStartingUp([]) ? kept : [{ code: "workloads-unknown", cause }, ...kept];
  }

  async function read(): Promise<readonly CheckReading[]> {
    if (watch.document() === undefined) startedMs = host.clock.monotonicMs();
    const document = findWatchedDocument();
    if (document === undefined) return [];
    const revision = readRevision();
    const stopped = await probeControlPlane(document, canHaveMultipleControllers(document));
    if (!stopped.ok) return readAfterFailure(stopped.error, revision);
    const hasCustomCni = usesCni(document, "custom");
    const surveyed = await survey({ stacks: watch.stacks(), hasCustomCni, maxPauseMs: findMaxPauseMs(document) });
    if (!surveyed.ok) return readAfterFailure(surveyed.error, revision);

    const { findings, awaitsWorker } = surveyed.value;
    listed = surveyed.value.listed;
    const notReady = listForReport(findings);
    const [first] = stopped.value;
    if (latest?.revision !== revision || !isSameJson(latest.notReady, notReady)) changedMs = host.clock.monotonicMs();
    latest = { notReady, ...(first && { unknown: `${first.name}: ${first.cause}` }), revision };
    const components = (isStartingUp([]) && !awaitsWorker ? [] : stopped.value).map(
      ({ name, cause }): CheckReading => ({ code: "control-plane-stopped", subject: name, cause }),
    );
    if (awaitsWorker) startedMs = host.clock.monotonicMs();
    const isRestoring = ["waiting", "overdue"].includes(readRestoreProgress(state.meta).state);
    if (isRestoring || isStartingUp(findings)) return components;
    const faults = findings.filter(({ verdict }) => verdict !== "expected").map(toReading);
    // Workloads of different kinds may share a name, but two checks may not.
    return [...components, ...new Map(faults.map((fault) => [fault.subject, fault])).values()];
  }

  function pollMs(): number {
    // First boot runs in another process, which cannot wake this watch.
    if (watch.document() === undefined) return RECHECK_MS.recent;
    if (latest === undefined || (latest.notReady.length === 0 && latest.unknown === undefined)) return POLL_MS;
    return host.clock.monotonicMs() - changedMs < RECENT_MS ? RECHECK_MS.recent : RECHECK_MS.lasting;
  }

  const checks = createCheckWatcher(watch, {
    read: async () => (readings = await read()),
    event: "workload",
    describeRecovery: ({ code, subject }) =>
      code === "workloads-unknown"
        ? undefined
        : `${code === "control-plane-stopped" ? "" : "workload "}${subject} is no longer failing`,
    pollMs,
    failure: "failed to check the workloads",
  });

  return {
    round: checks.round,
    watch: checks.watch,
    listed: () => listed,
    wake() {
      endedOperations += 1;
      checks.wake();
    },
    healthProblems: () => capChecks(checks.healthProblems()),
    watchedChecks: () =>
      latest !== undefined && latest.unknown === undefined && checks.healthProblems().length === 0
        ? [{ code: "workloads-unknown" }]
        : [],
    report() {
      if (findWatchedDocument() === undefined) return undefined;
      const { revision, ...report } = latest ?? { notReady: [], revision: undefined };
      if (revision !== readRevision()) checks.wake();
      else if (!watch.areManifestsUnchecked()) return report;
      return { ...report, unknown: "not checked since the last change" };
    },
  };
}
