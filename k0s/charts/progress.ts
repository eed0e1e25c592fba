/** Pure logic that decides whether Helm has finished with an add-on after a change. */
import { parse } from "yaml";
import { getValueAtPath } from "../../config/path.ts";
import { isMap } from "../merge.ts";
import { type ChartState, hashChartValues, type HelmRelease, PAUSED_CHART_PREFIX } from "./parse.ts";
import { isExactChartVersion, isOtherChartVersion } from "./model.ts";
import { helmTimeoutMs } from "./pending.ts";
import { isChartFileName } from "../../config/kubernetes/chart-files.ts";
import { secretNameFromPath } from "../../config/secrets/secret-files.ts";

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

/** k0s pastes the values into a YAML block, which loses the indentation of its first line. */
const unindent = (text: string): string =>
  text.replaceAll(new RegExp(`^${/^( *)\S/m.exec(text)?.[1] ?? ""}`, "gm"), "");

/** Returns the charts that a ClusterConfig requests, by name. */
export function parseConfiguredCharts(config: unknown): ReadonlyMap<string, ConfiguredChartSpec> {
  const charts = getValueAtPath(config, ["spec", "extensions", "helm", "charts"]);
  return new Map(
    (Array.isArray(charts) ? charts : []).filter(isMap).map((chart) => {
      const name = textOf(chart["name"]);
      const version = unquoteVersion(textOf(chart["version"]));
      const release = { name, namespace: textOf(chart["namespace"]), version };
      const [timeout, file] = [textOf(chart["timeout"]), textOf(chart["chartname"])];
      const spec: ConfiguredChartSpec = {
        release,
        values: hashChartValues(unindent(textOf(chart["values"]))),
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
export function hasConfiguredSpec(now: ChartState, configured: ConfiguredChartSpec | undefined): boolean {
  if (configured === undefined || now.values !== configured.values) return false;
  const { release } = configured;
  // The Chart of an add-on without an exact version gets the installed one (pin.ts).
  const pinned = isExactChartVersion(release.version) ? release.version : (now.released?.version ?? release.version);
  return isSameRelease(now.wanted, release) || isSameRelease(now.wanted, { ...release, version: pinned });
}

/** Returns true if the Chart's spec has a version or values that Helm has not released yet. */
export const isReleaseBehind = ({ wanted, released, hasNewValues }: ChartState): boolean =>
  hasNewValues === true || isOtherChartVersion(wanted?.version, released?.version);

/** A pause's own error stays in the status until the first attempt after the pause has ended. */
export const isErrorFromPause = ({ error }: ChartState): boolean => error.includes(PAUSED_CHART_PREFIX);

/** k0s records a new revision only for an upgrade that succeeds. */
export const hasPausedUpgradeFailed = ({ pause, updated, revision, error }: ChartState): boolean =>
  pause !== undefined &&
  pause.isProvisional !== true &&
  error !== "" &&
  updated !== pause.updated &&
  revision === pause.revision;

/** Returns why the upgrade to the configured spec failed, if it is paused. Another timeout asks for a new attempt. */
export function findPausedUpgradeCause(
  chart: ChartState,
  configured: ConfiguredChartSpec | undefined,
): string | undefined {
  const hasSameTimeout = helmTimeoutMs(chart.timeout) === helmTimeoutMs(configured?.timeout);
  const isCurrent = hasSameTimeout && hasConfiguredSpec(chart, configured);
  return isCurrent && hasPausedUpgradeFailed(chart) ? chart.pause?.cause : undefined;
}

/** Says how to go on after a failed upgrade. */
export function formatFailedUpgradeHint({ released, pause }: ChartState): string {
  return [
    pause === undefined
      ? "fix the add-on and apply again"
      : "the upgrade is not retried; to try again, fix the cause and apply a change to the add-on, such as another timeout",
    `to go back without the data, put the add-on's previous settings (version ${released?.version}) into the file and apply it, but a migration may already have changed the data`,
    `to go back with the data, apply that file with \`cctl cluster apply -f FILE --rollback-data ${released?.name}\`, which restores the copies from before the change`,
    "if none were made, restore each claim on its own machine with `cctl volume restore --stop-pods`",
  ].join("; ");
}

export const formatHookLog = (log: readonly string[] = []): readonly string[] => log.map((line) => `hook log: ${line}`);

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
  if (now === undefined || now.pause?.isProvisional === true) return { is: "pending" };
  const cause = findPausedUpgradeCause(now, configured);
  if (cause !== undefined) return { is: "failing", error: cause };
  if (isErrorFromPause(now) || hasPausedUpgradeFailed(now)) return { is: "pending" };
  const isStatusUpdated = now.updated !== "" && now.updated !== before?.updated;
  if (now.error !== "") {
    return isStatusUpdated || now.error !== before?.error ? { is: "failing", error: now.error } : { is: "pending" };
  }
  if (now.released === undefined) return { is: "pending" };
  // A starting k0s may fail to read the repository before it has given the Chart its new spec.
  if (now.repositoryError !== undefined) return { is: hasConfiguredSpec(now, configured) ? "released" : "pending" };
  if (isStatusUpdated) return { is: "released" };
  // k0s does not update the status when there is nothing to do.
  const isNothingLeft = hasConfiguredSpec(now, configured) && isReconciled(now) && now.values === before?.values;
  return { is: isNothingLeft ? "released" : "pending" };
}
