/** Whether helm is through with an add-on after a change. Pure. */
import { parse } from "yaml";
import { isMap, valueAt } from "../merge.ts";
import { type ChartState, digestOfValues, type Release } from "./parse.ts";

/** What k0s.yaml asks helm for. */
export interface AskedChart {
  readonly release: Release;
  /** As `ChartState.values`. */
  readonly values: string;
}

const textOf = (value: unknown): string => (typeof value === "string" ? value : "");

/** k0s pastes a version into YAML as it stands, so it may carry quotes of its own. */
function plainVersion(text: string): string {
  try {
    const read: unknown = parse(text);
    // `~` is none to k0s.
    return typeof read === "string" ? read : read === null ? "" : text;
  } catch {
    return text;
  }
}

/** The charts of a ClusterConfig, by name. */
export function askedCharts(config: unknown): ReadonlyMap<string, AskedChart> {
  const charts = valueAt(config, ["spec", "extensions", "helm", "charts"]);
  return new Map(
    (Array.isArray(charts) ? charts : []).filter(isMap).map((chart) => {
      const name = textOf(chart["name"]);
      const version = plainVersion(textOf(chart["version"]));
      const release = { name, namespace: textOf(chart["namespace"]), version };
      return [name, { release, values: digestOfValues(textOf(chart["values"])) }] as const;
    }),
  );
}

const isSameRelease = (a: Release | undefined, b: Release | undefined): boolean =>
  a !== undefined && a.name === b?.name && a.namespace === b.namespace && a.version === b.version;

/** k0s compares what it wants with what there is, and leaves alone what fits and has no error. */
const isAtRest = ({ wanted, released }: ChartState): boolean => isSameRelease(wanted, released);

/** Whether k0s works by this configuration already, not by an earlier one. */
const isTakenOver = (now: ChartState, asked: AskedChart | undefined): boolean =>
  isSameRelease(now.wanted, asked?.release) && now.values === asked?.values;

/** For each chart, the last of these looks (oldest first) at which k0s did not have the requested configuration yet. */
export const statesBeforeChange = (
  looks: readonly ReadonlyMap<string, ChartState>[],
  asked: ReadonlyMap<string, AskedChart>,
): ReadonlyMap<string, ChartState> =>
  new Map(looks.flatMap((look) => [...look].filter(([name, state]) => !isTakenOver(state, asked.get(name)))));

export type ChartProgress =
  { readonly is: "pending" | "released" } | { readonly is: "failing"; readonly error: string };

/** An error that was there before counts only once k0s has tried again. */
export function chartProgress(
  before: ChartState | undefined,
  now: ChartState | undefined,
  asked?: AskedChart,
): ChartProgress {
  if (now === undefined) return { is: "pending" };
  const isWritten = now.updated !== "" && now.updated !== before?.updated;
  if (now.error !== "") {
    return isWritten || now.error !== before?.error ? { is: "failing", error: now.error } : { is: "pending" };
  }
  if (now.released === undefined) return { is: "pending" };
  if (isWritten) return { is: "released" };
  // Nothing was left to do: then k0s writes nothing.
  const isNothingLeft = isTakenOver(now, asked) && isAtRest(now) && now.values === before?.values;
  return { is: isNothingLeft ? "released" : "pending" };
}
