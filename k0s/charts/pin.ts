/**
 * Keeps an add-on without an exact version at the one that is installed, because k0s would upgrade it at each start.
 * The version is written into the Chart, which k0s leaves alone while the add-on's configuration is unchanged.
 */
import { parseOciChart } from "../../config/kubernetes/chart-reference.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { isExactChartVersion } from "./model.ts";
import type { ChartState } from "./parse.ts";
import { isHelmOperationOfChart } from "./pending.ts";
import { patchChart, readPendingHelmOperations } from "./repair.ts";

/** A digest or a tag already fixes the chart, and Helm may refuse a version beside it. */
function findVersionToPin(chart: ChartState): string | undefined {
  const { wanted, released, chartName = "", pause, leavingSinceMs, hasNewValues } = chart;
  if (released === undefined || isExactChartVersion(wanted?.version) || wanted?.version === released.version)
    return undefined;
  const { digest, tag = released.version } = parseOciChart(chartName) ?? {};
  const isChanging = pause !== undefined || leavingSinceMs !== undefined || hasNewValues === true;
  return isChanging || digest !== undefined || tag !== released.version ? undefined : released.version;
}

/**
 * Creates a check for each poll, which returns the version if it has pinned one. A pin during an upgrade would make k0s
 * go back afterward, so the release must be idle and the same at two polls in a row.
 */
export function createVersionPinner(
  host: Host,
): (name: string, chart: ChartState) => Promise<Result<string | undefined, AppError>> {
  const idleRevisions = new Map<string, number>();
  return async (name, chart) => {
    const [version, wasIdle] = [findVersionToPin(chart), idleRevisions.get(name) === chart.revision];
    idleRevisions.delete(name);
    if (version === undefined) return ok(undefined);
    const pending = await readPendingHelmOperations(host);
    if (!pending.ok) return pending;
    if (pending.value.some((record) => isHelmOperationOfChart(record, chart))) return ok(undefined);
    idleRevisions.set(name, chart.revision);
    if (!wasIdle) return ok(undefined);
    const { resourceVersion } = chart;
    const patched = await patchChart(host, name, { metadata: { resourceVersion }, spec: { version } });
    return patched.ok ? ok(version) : patched;
  };
}
