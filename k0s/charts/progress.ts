/** Pure logic that decides whether Helm has finished with an add-on after a change. */
import { parse } from "yaml";
import { isMap, valueAt } from "../merge.ts";
import { type ChartState, hashChartValues, type HelmRelease } from "./parse.ts";
import { isChartFileName } from "../../config/chart-files.ts";
import { secretNameFromPath } from "../../config/secret-files.ts";

/** The release and values that k0s.yaml requests for a chart. */
export interface ConfiguredChartSpec {
  readonly release: HelmRelease;
  /** The SHA-256 of the values, comparable with `ChartState.values`. */
  readonly values: string;
  readonly timeout?: string;
  /** The path of the chart file on the node, if Corium delivers it. */
  readonly file?: string;
}

const textOf = (value: unknown): string => (typeof value === "string" ? value : "");

/** k0s pastes a version into YAML verbatim, so the version may carry its own quotes. */
function unquoteVersion(text: string): string {
  try {
    const read: unknown = parse(text);
    // k0s treats `~` as no version.
    return typeof read === "string" ? read : read === null ? "" : text;
  } catch {
    return text;
  }
}

/** Returns the charts that a ClusterConfig requests, by name. */
export function parseConfiguredCharts(config: unknown): ReadonlyMap<string, ConfiguredChartSpec> {
  const charts = valueAt(config, ["spec", "extensions", "helm", "charts"]);
  return new Map(
    (Array.isArray(charts) ? charts : []).filter(isMap).map((chart) => {
      const name = textOf(chart["name"]);
      const version = unquoteVersion(textOf(chart["version"]));
      const release = { name, namespace: textOf(chart["namespace"]), version };
      const [timeout, file] = [textOf(chart["timeout"]), textOf(chart["chartname"])];
      const spec: ConfiguredChartSpec = {
        release,
        values: hashChartValues(textOf(chart["values"])),
        ...(timeout !== "" && { timeout }),
        ...(isChartFileName(secretNameFromPath(file) ?? "") && { file }),
      };
      return [name, spec] as const;
    }),
  );
}

const isSameRelease = (a: HelmRelease | undefined, b: HelmRelease | undefined): boolean =>
  a !== undefined && a.name === b?.name && a.namespace === b.namespace && a.version === b.version;

/** k0s leaves a chart alone if its release matches its spec and it has no error. */
const isReconciled = ({ wanted, released }: ChartState): boolean => isSameRelease(wanted, released);

/** Returns true if the Chart's spec already reflects the current configuration and not an earlier one. */
const hasConfiguredSpec = (now: ChartState, configured: ConfiguredChartSpec | undefined): boolean =>
  isSameRelease(now.wanted, configured?.release) && now.values === configured?.values;

/**
 * Returns each chart's state from the last snapshot in which k0s did not have the requested configuration yet.
 * `snapshots` is ordered oldest first.
 */
export const chartStatesBeforeChange = (
  snapshots: readonly ReadonlyMap<string, ChartState>[],
  configured: ReadonlyMap<string, ConfiguredChartSpec>,
): ReadonlyMap<string, ChartState> =>
  new Map(
    snapshots.flatMap((snapshot) =>
      [...snapshot].filter(([name, state]) => !hasConfiguredSpec(state, configured.get(name))),
    ),
  );

export type ChartProgress =
  { readonly is: "pending" | "released" } | { readonly is: "failing"; readonly error: string };

/**
 * Decides whether a chart is pending, released or failing after a change. An error from before the change counts only
 * once k0s has retried.
 */
export function evaluateChartProgress(
  before: ChartState | undefined,
  now: ChartState | undefined,
  configured?: ConfiguredChartSpec,
): ChartProgress {
  if (now === undefined) return { is: "pending" };
  const isStatusUpdated = now.updated !== "" && now.updated !== before?.updated;
  if (now.error !== "") {
    return isStatusUpdated || now.error !== before?.error ? { is: "failing", error: now.error } : { is: "pending" };
  }
  if (now.released === undefined) return { is: "pending" };
  if (isStatusUpdated) return { is: "released" };
  // k0s does not update the status when there is nothing to do.
  const isNothingLeft = hasConfiguredSpec(now, configured) && isReconciled(now) && now.values === before?.values;
  return { is: isNothingLeft ? "released" : "pending" };
}
