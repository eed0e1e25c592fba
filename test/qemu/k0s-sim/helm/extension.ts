/**
 * Simulates the k0s extensions controller, which manages add-ons on the leader. It first applies all Chart objects as
 * one stack, and starts Helm only after all have been accepted once. It then reconciles each Chart when it changes,
 * when k0s starts, and after a failure.
 */
import { releaseDelayMs, STACK_TRIES, stackDelayMs } from "../backoff.ts";
import { chartsOf, repositoriesOf, type ClusterConfig } from "../config.ts";
import { hasHelmDirectory } from "../manifests/own-stacks.ts";
import { applyStack } from "../manifests/stack.ts";
import { findResource, type KubeObject } from "../resources.ts";
import { log } from "../stand-in.ts";
import type { Store } from "../store.ts";
import { durationMs } from "../token.ts";
import { wantedOf } from "./faults.ts";
import { recordRelease, type Release } from "./records.ts";
import { finish, reconcileChart, specOf } from "./release.ts";
import { createDownloader } from "./repository.ts";
import { renderChart } from "./template.ts";

const COMPONENT = "extensions_controller";
/** The delay between two rounds of attempts, and after a chart that renders as invalid YAML. */
const RETRY_ROUND_DELAY_MS = 10_000;
/** In the first round, k0s waits for the Chart CRD on each attempt. */
const CRD_WAIT_MS = 5000;
/** The time until Helm notices that the objects it deleted are gone. */
const UNINSTALL_MS = 15_000;
const TIMEOUT_MS = 600_000;

export interface Extension {
  look(): void;
  /** Simulates a shutdown of k0s. Returns whether it interrupted an upgrade, which Helm then starts to roll back. */
  interrupt(): boolean;
}

/** The reconcile state of one Chart: the last generation seen, and when the next attempt is due. */
interface ChartProgress {
  generation: number | undefined;
  failures: number;
  dueMs: number | undefined;
  pending?: { readonly release: Release; readonly untilMs: number };
}

export function createExtension(options: {
  readonly store: Store;
  readonly config: ClusterConfig;
  readonly leads: () => boolean;
  readonly nowMs: () => number;
}): Extension {
  const { store, config, leads, nowMs } = options;
  let stack = { isAccepted: false, isFirst: true, tries: 0, dueMs: 0 };
  /** Once Helm has started, it keeps running. */
  let isHelmStarted = false;
  const entries = new Map<string, ChartProgress>();
  const download = createDownloader();

  function applyCharts(): void {
    const problem = hasHelmDirectory() ? undefined : tryCharts(store, config);
    if (problem === undefined) {
      stack.isAccepted = isHelmStarted = true;
      log("info", "Reconciled helm stack", COMPONENT);
      return;
    }
    stack.tries += 1;
    const isRoundOver = problem.isText || stack.tries === STACK_TRIES;
    const wait = stackDelayMs(stack.tries) + (stack.isFirst ? CRD_WAIT_MS : 0);
    stack.dueMs = nowMs() + (isRoundOver ? RETRY_ROUND_DELAY_MS : wait);
    if (!isRoundOver) return;
    log("error", problem.message, COMPONENT, { error: problem.error });
    stack = { ...stack, isFirst: problem.isText && stack.isFirst, tries: 0 };
  }

  function pollChart(chart: KubeObject): void {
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
      const untilMs = nowMs() + (durationMs(specOf(chart).timeout ?? "") || TIMEOUT_MS);
      entry.pending = { release: outcome.release, untilMs };
    } else {
      entry.failures += 1;
      const isLate = outcome.is === "uninstalling";
      entry.dueMs = nowMs() + (isLate ? UNINSTALL_MS : releaseDelayMs(entry.failures));
      log("error", "Reconciler error", COMPONENT, { controller: "chart", error: outcome.error, name });
    }
  }

  /** Returns whether Helm has finished waiting for the release, through readiness or timeout. */
  function pollPendingRelease(
    chart: KubeObject,
    entry: ChartProgress,
    pending: NonNullable<ChartProgress["pending"]>,
  ): boolean {
    const { release, untilMs } = pending;
    const isReady = wantedOf("chart-hangs", release.name, release.version) === undefined;
    if (!isReady && nowMs() < untilMs) return false;
    delete entry.pending;
    if (isReady) finish(store, chart, release);
    else recordRelease(store, { ...release, status: "failed" });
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
      const charts = findResource(store.resources(), "charts.helm.k0sproject.io");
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
      for (const release of upgrades) recordRelease(store, { ...release, status: "pending-rollback" });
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

function tryCharts(store: Store, config: ClusterConfig): StackProblem | undefined {
  const objects: KubeObject[] = [];
  for (const chart of chartsOf(config)) {
    const repository = repositoriesOf(config).find(({ name }) => name === chart.chartname.split("/")[0]);
    const rendered = renderChart(chart, repository);
    if (!rendered.isRead)
      return { message: `Failed to render Helm chart manifest ${chart.name}`, error: rendered.problem, isText: true };
    objects.push(rendered.object);
  }
  const failures = applyStack(store, "helm", objects);
  if (failures.length === 0) return undefined;
  return { message: "Failed to apply helm stack", error: failures.join("\n"), isText: false };
}
