/**
 * Keeps k0s from repeating a failed upgrade, because each attempt may stop the application until Helm rolls it back.
 *
 * A pause points the Chart at a path that does not exist, so later attempts fail before Helm touches the release. It
 * does not affect the attempt that is running. k0s starts the next attempt within milliseconds, so the pause is set
 * shortly before an attempt times out, and lifted if that attempt succeeds after all. An attempt with hooks is paused
 * from its start (hook-guard.ts). See docs/adr/0409-add-ons.md.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { isExactChartVersion } from "./model.ts";
import { type ChartState, PAUSE_ANNOTATION, PAUSED_CHART_PREFIX, type UpgradePause } from "./parse.ts";
import { helmTimeoutMs, isBlockedByHelmOperation, isHelmOperationOfChart } from "./pending.ts";
import { hasPausedUpgradeFailed, isErrorFromPause, isReleaseBehind } from "./progress.ts";
import { patchChart, readPendingHelmOperations } from "./repair.ts";

/** Without this annotation, k0s replaces the whole Chart when the add-on changes, and that ends the pause. */
const LAST_APPLIED_ANNOTATION = "k0s.k0sproject.io/last-applied-configuration";
/** How long before Helm's timeout an upgrade is paused. It is longer than the interval of every caller. */
const LEAD_MS = 30_000;
/** How long k0s may retry an upgrade that fails quickly, for example while a webhook starts. */
export const RETRY_GRACE_MS = 40_000;
export const MAX_ERROR_LENGTH = 500;
/** Helm's errors after it has changed the release. Any other attempt is harmless to repeat. */
const ROLLED_BACK = /has been rolled back due to atomic|while rolling back the release/;
const TIMED_OUT = /deadline|timed out waiting/;

/** Resolves to true if it has changed the Chart, so that the caller's state is outdated. */
type GuardResult = Promise<Result<boolean, AppError>>;

/** The resource version makes the patch fail if the add-on has been corrected since its state was read. */
export function buildPausePatch(chart: ChartState, pause: UpgradePause | null, more: object = {}): object {
  const annotations = { ...more, [PAUSE_ANNOTATION]: pause && JSON.stringify(pause), [LAST_APPLIED_ANNOTATION]: null };
  return {
    metadata: { resourceVersion: chart.resourceVersion, annotations },
    spec: { chartName: `${pause === null ? "" : PAUSED_CHART_PREFIX}${chart.chartName}` },
  };
}

async function writePause(host: Host, name: string, chart: ChartState, pause: UpgradePause | null): GuardResult {
  const patched = await patchChart(host, name, buildPausePatch(chart, pause));
  return patched.ok ? ok(true) : patched;
}

async function findRunningAttempt(host: Host, chart: ChartState) {
  const pending = await readPendingHelmOperations(host);
  return pending.ok ? ok(pending.value.find((record) => isHelmOperationOfChart(record, chart))) : pending;
}

/** The causes are recorded now, because Helm's rollback replaces the objects that show them. */
async function pauseBeforeTimeout(host: Host, name: string, chart: ChartState, cause: string): GuardResult {
  const { pause, updated, revision } = chart;
  if (cause === "" || cause === pause?.cause) return ok(false);
  const running = await findRunningAttempt(host, chart);
  if (!running.ok) return running;
  if (running.value === undefined) return ok(false);
  const { version: attempt, sinceMs } = running.value;
  const timeoutMs = helmTimeoutMs(chart.timeout);
  const isDue = host.clock.nowMs() - sinceMs >= Math.max(timeoutMs / 2, timeoutMs - LEAD_MS);
  if (!isDue || (pause !== undefined && pause.attempt !== attempt)) return ok(false);
  return writePause(host, name, chart, { ...pause, cause, updated, revision, attempt });
}

/** Creates a check that pauses or resumes a chart's upgrade on each poll. `cause` is what the release waits for. */
export function createUpgradeGuard(host: Host): (name: string, chart: ChartState, cause: string) => GuardResult {
  const rollbacks = new Map<string, { readonly spec: string; readonly sinceMs: number }>();
  /** Identifies each chart's pause whose attempt is known to have run to its end. */
  const finished = new Map<string, string | undefined>();

  async function resumeIfInterrupted(name: string, chart: ChartState): GuardResult {
    if (chart.pause?.isChecked === true || finished.get(name) === chart.pause?.updated) return ok(false);
    const attempt = await findRunningAttempt(host, chart);
    if (!attempt.ok) return attempt;
    if (attempt.value !== undefined) return writePause(host, name, chart, null);
    finished.set(name, chart.pause?.updated);
    return ok(false);
  }

  function keepsRollingBack(name: string, chart: ChartState): boolean {
    const spec = JSON.stringify([chart.wanted, chart.values, chart.timeout]);
    const known = rollbacks.get(name);
    const sinceMs = known?.spec === spec ? known.sinceMs : host.clock.monotonicMs();
    rollbacks.delete(name);
    if (chart.pause !== undefined || isErrorFromPause(chart) || !ROLLED_BACK.test(chart.error)) return false;
    rollbacks.set(name, { spec, sinceMs });
    return host.clock.monotonicMs() - sinceMs >= RETRY_GRACE_MS;
  }

  return async (name, chart, cause) => {
    const { pause, updated, revision, error, released, chartName, leavingSinceMs } = chart;
    const isRepeating = keepsRollingBack(name, chart);
    if (released === undefined || chartName === undefined || leavingSinceMs !== undefined) return ok(false);
    // The hook guard ends a provisional pause.
    if (pause?.isProvisional === true && pause.updated !== updated) return ok(false);
    if (hasPausedUpgradeFailed(chart)) return resumeIfInterrupted(name, chart);
    if (pause !== undefined && pause.updated !== updated) return writePause(host, name, chart, null);
    // k0s upgrades an add-on without an exact version at each start, which fails for as long as its nodes are down.
    const isRequested = isExactChartVersion(chart.wanted?.version) || isReleaseBehind(chart);
    if (!isRequested || isBlockedByHelmOperation(chart)) return ok(false);
    if (!isRepeating) return pauseBeforeTimeout(host, name, chart, cause);
    const waited = cause !== "" && TIMED_OUT.test(error) ? `${cause}; helm: ` : "";
    return writePause(host, name, chart, { cause: waited + error.slice(0, MAX_ERROR_LENGTH), updated, revision });
  };
}
