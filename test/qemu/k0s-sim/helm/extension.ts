/**
 * Simulates the k0s extensions controller, which manages add-ons on the leader. It first applies all Chart objects as
 * one stack, and starts Helm only after all have been accepted once. It then reconciles each Chart when it changes,
 * when k0s starts, and after a failure.
 */
import { helmRetryDelayMs, MAX_STACK_ATTEMPTS, stackRetryDelayMs } from "../backoff.ts";
import { listConfiguredCharts, listConfiguredRepositories, type SimClusterConfig } from "../config.ts";
import { usesHelmStackDirectory } from "../manifests/built-in-stacks.ts";
import { applySimStack } from "../manifests/stack.ts";
import { findResourceTypeByName, type SimKubeObject } from "../resources.ts";
import { writeSimLog } from "../simulator.ts";
import type { SimObjectStore } from "../store.ts";
import { parseGoDurationMs } from "../token.ts";
import { findChartFault } from "./faults.ts";
import { saveHelmRevision, type SimHelmRelease } from "./records.ts";
import { completeHelmRelease, reconcileChart, readChartSpec } from "./release.ts";
import { createChartDownloader } from "./repository.ts";
import { renderSimChartObject } from "./template.ts";

const COMPONENT = "extensions_controller";
/** The delay between two rounds of attempts, and after a chart that renders as invalid YAML. */
const RETRY_ROUND_DELAY_MS = 10_000;
/** In the first round, k0s waits for the Chart CRD on each attempt. */
const CRD_WAIT_MS = 5000;
/** The time until Helm notices that the objects it deleted are gone. */
const UNINSTALL_MS = 15_000;
const TIMEOUT_MS = 600_000;

export interface SimHelmController {
  look(): void;
  /** Simulates a shutdown of k0s. Returns whether it interrupted an upgrade, which Helm then starts to roll back. */
  interrupt(): boolean;
}

/** The reconcile state of one Chart: the last generation seen, and when the next attempt is due. */
interface ChartProgress {
  generation: number | undefined;
  failures: number;
  dueMs: number | undefined;
  pending?: { readonly release: SimHelmRelease; readonly untilMs: number };
}

export function createSimHelmController(options: {
  readonly store: SimObjectStore;
  readonly config: SimClusterConfig;
  readonly leads: () => boolean;
  readonly nowMs: () => number;
}): SimHelmController {
  const { store, config, leads, nowMs } = options;
  let stack = { isAccepted: false, isFirst: true, tries: 0, dueMs: 0 };
  /** Once Helm has started, it keeps running. */
  let isHelmStarted = false;
  const entries = new Map<string, ChartProgress>();
  const download = createChartDownloader();

  function applyCharts(): void {
    const problem = usesHelmStackDirectory() ? undefined : tryCharts(store, config);
    if (problem === undefined) {
      stack.isAccepted = isHelmStarted = true;
      writeSimLog("info", "Reconciled helm stack", COMPONENT);
      return;
    }
    stack.tries += 1;
    const isRoundOver = problem.isText || stack.tries === MAX_STACK_ATTEMPTS;
    const wait = stackRetryDelayMs(stack.tries) + (stack.isFirst ? CRD_WAIT_MS : 0);
    stack.dueMs = nowMs() + (isRoundOver ? RETRY_ROUND_DELAY_MS : wait);
    if (!isRoundOver) return;
    writeSimLog("error", problem.message, COMPONENT, { error: problem.error });
    stack = { ...stack, isFirst: problem.isText && stack.isFirst, tries: 0 };
  }

  function pollChart(chart: SimKubeObject): void {
    const { name, generation } = chart.metadata;
    const entry: ChartProgress = entries.get(name) ?? { generation: undefined, failures: 0, dueMs: undefined };
    entries.set(name, entry);
    if (entry.pending !== undefined && !pollPendingRelease(chart, entry, entry.pending)) return;
    if (entry.generation !== generation) entry.dueMs = nowMs();
    entry.generation = generation;
    if (entry.dueMs === undefined || nowMs() < entry.dueMs) return;
    const outcome = reconcileChart(store, chart, download);
    if (outcome.is === "waiting") return;
    entry.dueMs = undefined;
    if (outcome.is === "done") entry.failures = 0;
    else if (outcome.is === "pending") {
      const untilMs = nowMs() + (parseGoDurationMs(readChartSpec(chart).timeout ?? "") || TIMEOUT_MS);
      entry.pending = { release: outcome.release, untilMs };
    } else {
      entry.failures += 1;
      const isLate = outcome.is === "uninstalling";
      entry.dueMs = nowMs() + (isLate ? UNINSTALL_MS : helmRetryDelayMs(entry.failures));
      writeSimLog("error", "Reconciler error", COMPONENT, { controller: "chart", error: outcome.error, name });
    }
  }

  /** Returns whether Helm has finished waiting for the release, through readiness or timeout. */
  function pollPendingRelease(
    chart: SimKubeObject,
    entry: ChartProgress,
    pending: NonNullable<ChartProgress["pending"]>,
  ): boolean {
    const { release, untilMs } = pending;
    const isReady = findChartFault("chart-hangs", release.name, release.version) === undefined;
    if (!isReady && nowMs() < untilMs) return false;
    delete entry.pending;
    if (isReady) completeHelmRelease(store, chart, release);
    else saveHelmRevision(store, { ...release, status: "failed" });
    return true;
  }

  return {
    look: () => {
      if (!leads()) {
        stack = { isAccepted: false, isFirst: true, tries: 0, dueMs: 0 };
        entries.clear();
        return;
      }
      if (!stack.isAccepted && nowMs() >= stack.dueMs) applyCharts();
      const charts = findResourceTypeByName(store.resources(), "charts.helm.k0sproject.io");
      if (!isHelmStarted || charts === undefined) return;
      const found = store.list(charts, "kube-system");
      for (const chart of found) pollChart(chart);
      for (const name of entries.keys())
        if (!found.some(({ metadata }) => metadata.name === name)) entries.delete(name);
    },
    interrupt: () => {
      const upgrades = [...entries.values()].flatMap(({ pending }) =>
        pending?.release.status === "pending-upgrade" ? [pending.release] : [],
      );
      for (const release of upgrades) saveHelmRevision(store, { ...release, status: "pending-rollback" });
      return upgrades.length > 0;
    },
  };
}

interface StackProblem {
  readonly message: string;
  readonly error: string;
  /** True if the template rendered invalid YAML, in which case nothing was applied. */
  readonly isText: boolean;
}

function tryCharts(store: SimObjectStore, config: SimClusterConfig): StackProblem | undefined {
  const objects: SimKubeObject[] = [];
  for (const chart of listConfiguredCharts(config)) {
    const repository = listConfiguredRepositories(config).find(({ name }) => name === chart.chartname.split("/")[0]);
    const rendered = renderSimChartObject(chart, repository);
    if (!rendered.isRead)
      return { message: `Failed to render Helm chart manifest ${chart.name}`, error: rendered.problem, isText: true };
    objects.push(rendered.object);
  }
  const failures = applySimStack(store, "helm", objects);
  if (failures.length === 0) return undefined;
  return { message: "Failed to apply helm stack", error: failures.join("\n"), isText: false };
}
