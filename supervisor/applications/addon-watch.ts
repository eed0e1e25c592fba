/**
 * Watches the cluster's add-ons from a controller. The watch reports their problems and repairs the states that k0s
 * cannot recover from by itself (docs/adr/0409-add-ons.md).
 */
import { describeProblemEvent } from "../../api/checks/report.ts";
import { pollChartStates, readConfiguredCharts, readChartRejection } from "../../k0s/charts/query.ts";
import { clearAbandonedHelmOperation, unblockChartDeletion } from "../../k0s/charts/repair.ts";
import { type ChartState, isChartDeletionStuck } from "../../k0s/charts/parse.ts";
import { helmTimeoutMs, isBlockedByHelmOperation } from "../../k0s/charts/pending.ts";
import type { ConfiguredChartSpec } from "../../k0s/charts/progress.ts";
import type { ChartRejection } from "../../k0s/charts/rejection.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type AddonReport, buildAddonReports } from "../../k0s/charts/report.ts";
import {
  JOURNAL_DELAY_MS,
  createWatcherStateStore,
  recordWatcherEvents,
  type Watcher,
  createWatcher,
  type WatcherDependencies,
} from "../node/watch/watch-loop.ts";
import { createRepositoryErrorFilter } from "../../k0s/charts/deployed.ts";
import { createUpgradeGuard } from "../../k0s/charts/pause.ts";
import { createVersionPinner } from "../../k0s/charts/pin.ts";
import { isSameJson } from "../../lib/core/canonical-json.ts";
import { readWaitingCauses } from "../../k0s/charts/read-waiting.ts";

export interface AddonWatchDependencies extends WatcherDependencies<"operations"> {
  /** Returns true if the node is in service and has a control plane to query. */
  readonly isController: () => boolean;
}

export interface AddonWatcher extends Watcher {
  /** Returns the latest add-on reports, or undefined until the cluster has responded once. */
  readonly addons: () => readonly AddonReport[] | undefined;
}

const POLL_MS = 60_000;
/** The poll interval while any add-on is not released. */
const FAST_POLL_MS = 20_000;
/** An add-on is overdue when it has been pending for this much longer than its Helm timeout. */
const OVERDUE_MARGIN_MS = 5 * 60_000;
/** A starting k0s creates the Chart objects once it is the leader, which may take a minute. */
const CHART_CREATION_MS = 3 * 60_000;

const OVERDUE_HINT =
  "check the k0s log for the cause, or restart k0s on the leading controller so that it creates what is missing (`cctl restart CONTROLLER k0scontroller`)";

const MISSING_FILE_PROBLEM =
  "its chart file is not on this node; send it with `cctl apply NODE --file FILE` or `cctl cluster apply`";

/** Adds what the add-on is waiting for. Every controller needs the chart file, because any of them may become the leader. */
async function addCauses(host: Host, report: AddonReport, spec: ConfiguredChartSpec | undefined): Promise<AddonReport> {
  const file = spec?.file === undefined ? undefined : await host.files.stat(spec.file);
  if (file?.ok === true && file.value === null) return { ...report, problem: MISSING_FILE_PROBLEM };
  if (spec === undefined || report.paused === true || (report.state !== "pending" && report.state !== "failing"))
    return report;
  const waitingFor = await readWaitingCauses(host, spec.release);
  if (waitingFor.length === 0) return report;
  const { problem } = report;
  return { ...report, waitingFor, ...(problem !== undefined && { problem: [...waitingFor, problem].join("; ") }) };
}

function withoutProblem(report: AddonReport): AddonReport {
  const { problem: _, paused: _paused, hookLog: _log, ...known } = report;
  return known;
}

const isFailedUpgrade = ({ state, version }: AddonReport): boolean => state === "failing" && version !== undefined;

export function createAddonWatcher(watch: AddonWatchDependencies): AddonWatcher {
  const { host, state, isController, emit } = watch;
  let reports: readonly AddonReport[] | undefined;
  /** Holds the names of the add-ons whose problem has been reported. */
  const memory = createWatcherStateStore<readonly string[]>(watch, []);
  /**
   * The add-ons that failed at the last poll. One failure is not reported, because a retry may succeed a second later.
   */
  let suspects: ReadonlySet<string> = new Set();
  const pendingSinceMs = new Map<string, number>();
  const guardUpgrade = createUpgradeGuard(host);
  const pinVersion = createVersionPinner(host);
  const filterRepositoryErrors = createRepositoryErrorFilter(host);
  /** For each add-on, the time until which k0s is expected to create its Chart. It is 0 once the Chart has existed. */
  let chartDueMs: ReadonlyMap<string, number> = new Map();
  /** The configuration that `reports` describe. */
  let reported: ReadonlyMap<string, ConfiguredChartSpec> = new Map();
  /** An apply that changed an add-on has already given its upgrade time to recover. */
  const changedByApply = new Set<string>();
  /** The time of the last search of the journal, unless it found a rejection. */
  let noRejectionAtMs: number | undefined;

  const emitEvent = (severity: "info" | "error", message: string): void => {
    recordWatcherEvents(watch, { kind: "addon", severity, message });
  };

  const reportChanges = async (found: readonly AddonReport[]): Promise<void> => {
    const failing = found.filter(({ problem }) => problem !== undefined);
    const isCertain = (one: AddonReport) =>
      one.paused === true || (changedByApply.has(one.name) && isFailedUpgrade(one));
    const confirmed = failing
      .filter((one) => isCertain(one) || suspects.has(one.name) || memory.value.includes(one.name))
      .map(({ name }) => name);
    suspects = new Set(failing.map(({ name }) => name));
    changedByApply.clear();
    reports = found.map(({ problem, ...report }) =>
      problem !== undefined && confirmed.includes(report.name) ? { ...report, problem } : report,
    );
    for (const { name, problem } of reports) {
      if (problem === undefined || memory.value.includes(name)) continue;
      emitEvent("error", describeProblemEvent({ code: "addon-failing", subject: name, cause: problem }).message);
    }
    for (const name of memory.value.filter((each) => !confirmed.includes(each))) {
      const now = found.find((report) => report.name === name)?.state ?? "removed";
      emitEvent("info", `add-on ${name} is ${now === "released" ? "healthy again" : now}`);
    }
    memory.value = confirmed;
    // Save before the repairs, which may take a long time.
    await memory.save();
  };

  /** Flags add-ons that have been pending for too long, whatever the cause. */
  const flagOverdue = (
    found: readonly AddonReport[],
    configured: ReadonlyMap<string, ConfiguredChartSpec>,
  ): readonly AddonReport[] => {
    const nowMs = host.clock.monotonicMs();
    for (const name of pendingSinceMs.keys()) {
      if (!found.some((report) => report.name === name && report.state === "pending")) pendingSinceMs.delete(name);
    }
    return found.map((report) => {
      if (report.state !== "pending") return report;
      const sinceMs = pendingSinceMs.get(report.name) ?? nowMs;
      pendingSinceMs.set(report.name, sinceMs);
      const limitMs = helmTimeoutMs(configured.get(report.name)?.timeout) + OVERDUE_MARGIN_MS;
      const problem = `pending for ${Math.floor(limitMs / 60_000)} minutes with no progress from k0s: ${OVERDUE_HINT}`;
      return nowMs - sinceMs < limitMs ? report : { ...report, problem };
    });
  };

  /** Tells an add-on whose Chart k0s has yet to create from one whose Chart was deleted. */
  const flagAwaited = (found: readonly AddonReport[], charts: ReadonlyMap<string, ChartState>): typeof found => {
    const nowMs = host.clock.monotonicMs();
    const dueMsOf = (name: string) => (charts.has(name) ? 0 : (chartDueMs.get(name) ?? nowMs + CHART_CREATION_MS));
    chartDueMs = new Map(found.map(({ name }) => [name, dueMsOf(name)]));
    return found.map((report) =>
      report.state === "pending" && nowMs < dueMsOf(report.name) ? { ...report, installing: true } : report,
    );
  };

  const repair = async (name: string, chart: ChartState): Promise<void> => {
    if (isChartDeletionStuck(chart)) {
      const gone = await unblockChartDeletion(host, name, chart);
      if (gone.ok)
        emitEvent(
          "info",
          `unblocked the removal of add-on ${name}, which was stuck in k0s because the add-on was never installed`,
        );
      else emit(gone.error.message);
    } else if (isBlockedByHelmOperation(chart) && chart.pause?.isProvisional !== true) {
      const freed = await clearAbandonedHelmOperation(host, name, chart);
      if (!freed.ok) emit(freed.error.message);
      else if (freed.value) emitEvent("info", `the upgrade of add-on ${name} was interrupted and is being retried`);
    } else {
      const pinned = await pinVersion(name, chart);
      if (!pinned.ok) emit(pinned.error.message);
      else if (pinned.value !== undefined)
        emitEvent(
          "info",
          `add-on ${name} has no exact version, so it stays at ${pinned.value}; set that as its version`,
        );
    }
  };

  /** A report on earlier settings says nothing about the current ones, even while the cluster is not queried. */
  const outdateReports = (configured: typeof reported, isApplying: boolean): void => {
    reports = reports?.map((report) => {
      if (isSameJson(reported.get(report.name) ?? null, configured.get(report.name) ?? null)) return report;
      if (isApplying) changedByApply.add(report.name);
      return { ...withoutProblem(report), state: "pending" };
    });
    reported = configured;
  };

  /** Searches only the lines that are new since the last poll, if that one found nothing. */
  const findRejection = async (): Promise<ChartRejection | undefined> => {
    const [nowMs, lastMs = 0] = [host.clock.nowMs(), noRejectionAtMs];
    const isRecent = lastMs <= nowMs && nowMs - lastMs < 2 * POLL_MS;
    const rejection = await readChartRejection(host, isRecent ? lastMs - JOURNAL_DELAY_MS : undefined);
    noRejectionAtMs = rejection === undefined ? nowMs : undefined;
    return rejection;
  };

  const poll = async (): Promise<void> => {
    if (!isController()) return;
    const configured = await readConfiguredCharts(host);
    const isOperationRunning = state.operations.running()?.phase === "running";
    outdateReports(configured, isOperationRunning);
    // A running operation monitors the add-ons that it changes.
    if (isOperationRunning) return;
    if (configured.size === 0 && reports?.length === 0) return;
    const polled = await pollChartStates(host);
    // k0s is down or starting, which its own health check reports.
    if (!polled.ok) return;
    const charts = await filterRepositoryErrors(polled.value);
    const refused = configured.size === 0 ? undefined : await findRejection();
    const found = buildAddonReports(charts, configured, { refused, nowMs: host.clock.nowMs() });
    const explained: AddonReport[] = [];
    for (const report of flagOverdue(flagAwaited(found, charts), configured)) {
      const next = await addCauses(host, report, configured.get(report.name));
      const chart = charts.get(report.name);
      const changed = chart && (await guardUpgrade(report.name, chart, next.waitingFor?.join("; ") ?? ""));
      if (changed?.ok === false) emit(changed.error.message);
      const isResumed = next.paused === true && changed?.ok === true && changed.value;
      explained.push(isResumed ? { ...withoutProblem(next), state: "pending" } : next);
    }
    await reportChanges(explained);
    for (const [name, chart] of charts) await repair(name, chart);
  };

  const pollMs = (): number => {
    const isHealthy = reports?.every((report) => report.state === "released" && report.problem === undefined) ?? true;
    return isHealthy && suspects.size === 0 ? POLL_MS : FAST_POLL_MS;
  };
  const loop = createWatcher(watch, { poll, memory, pollMs, failure: "failed to check the add-ons" });
  return {
    ...loop,
    addons: () => reports,
    // An operation may have fixed the problems that were seen before it. A failed upgrade stays until the next poll.
    wake() {
      reports = reports?.map((report) => (isFailedUpgrade(report) ? report : withoutProblem(report)));
      suspects = new Set();
      loop.wake();
    },
  };
}
