/** What became of Helm releases, as k0s's Chart objects have it. k0s itself never stops over one. */
import { parse } from "yaml";
import { parseJson } from "../../lib/core/json.ts";
import type { Secret } from "../../lib/core/secret.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { withoutSecrets } from "../fill.ts";
import { isMap, valueAt } from "../merge.ts";
import type { FoundObject, ObjectRef } from "../objects/parse.ts";
import { secretsIn } from "../secret-like.ts";

export interface ChartState {
  /** The revision of the release; 0 while there is none. Says nothing alone: a failed upgrade uses it up, a reinstallation begins anew. */
  readonly revision: number;
  /** When k0s last wrote the status, as it wrote it. */
  readonly updated: string;
  /** Helm's words; empty when all is well. */
  readonly error: string;
  /** What k0s has taken over from its configuration. These are absent from what an older release of Corium kept. */
  readonly wanted?: Release;
  /** What helm has made; absent where it never made any. */
  readonly released?: Release;
  /** SHA-256 of the values that k0s has taken over: they may hold secrets, and this is kept. */
  readonly values?: string;
  /** Deleted at this time, and not gone yet. */
  readonly leavingSinceMs?: number;
  /** As its object has it. */
  readonly timeout?: string;
}

export interface Release {
  readonly name: string;
  readonly namespace: string;
  /** Empty: whatever is the newest. */
  readonly version: string;
}

const CHART_OBJECT = "k0s-addon-chart-";

export const chartRef = (name: string): ObjectRef => ({
  resource: "charts.helm.k0sproject.io",
  namespace: "kube-system",
  name: `${CHART_OBJECT}${name}`,
});

/** Whether a chart may leave the configuration: `gone` is the cluster's own word, nothing else proves it. */
export type ChartStanding =
  /** `leaving`: deleted, but its uninstall is not over. */
  { readonly is: "gone" | "there" | "leaving" } | { readonly is: "unknown"; readonly why: string };

export function chartStanding(found: FoundObject): ChartStanding {
  switch (found.is) {
    case "there":
      return { is: valueAt(found.object, ["metadata", "deletionTimestamp"]) === undefined ? "there" : "leaving" };
    case "absent":
      return { is: "gone" };
    case "no-such-kind":
      // k0s makes the kind at each start: that it is not there says something else about the cluster.
      return { is: "unknown", why: "the cluster knows no charts" };
    case "unknown":
      return found;
    default:
      return found satisfies never;
  }
}

const textAt = (value: unknown, key: string): string => {
  const found = valueAt(value, [key]);
  return typeof found === "string" ? found : "";
};

const releaseAt = (value: unknown): Release | undefined => {
  const name = textAt(value, "releaseName");
  return name === "" ? undefined : { name, namespace: textAt(value, "namespace"), version: textAt(value, "version") };
};

/** Deleted, and without the name that k0s would uninstall it by. */
export const isStuckLeaving = ({ leavingSinceMs, released, wanted }: ChartState): boolean =>
  leavingSinceMs !== undefined && released === undefined && wanted !== undefined;

function secretsOf(values: string): ReadonlyMap<string, Secret> {
  try {
    return secretsIn("values", parse(values, { uniqueKeys: false }));
  } catch {
    // Helm can't read them either.
    return new Map();
  }
}

export const digestOfValues = (values: string): string => sha256Of(values.trim());

function chartState(item: Readonly<Record<string, unknown>>): ChartState {
  const { spec, status, metadata } = item;
  const revision = valueAt(status, ["revision"]);
  const error = textAt(status, "error");
  const [wanted, released, timeout] = [releaseAt(spec), releaseAt(status), textAt(spec, "timeout")];
  const leavingSinceMs = Date.parse(textAt(metadata, "deletionTimestamp"));
  return {
    revision: typeof revision === "number" ? revision : 0,
    updated: textAt(status, "updated"),
    // Helm quotes what it was given, and whoever may look at the node reads this.
    error: error === "" ? "" : withoutSecrets(error, secretsOf(textAt(spec, "values"))),
    ...(wanted === undefined ? {} : { wanted, values: digestOfValues(textAt(spec, "values")) }),
    ...(released === undefined ? {} : { released }),
    ...(Number.isNaN(leavingSinceMs) ? {} : { leavingSinceMs }),
    ...(timeout === "" ? {} : { timeout }),
  };
}

/** `k0s kubectl get charts.helm.k0sproject.io -o json`, by the name in the configuration; undefined for anything else. */
export function parseCharts(stdout: string): ReadonlyMap<string, ChartState> | undefined {
  const items = valueAt(parseJson(stdout), ["items"]);
  if (!Array.isArray(items)) return undefined;
  return new Map(
    items
      .filter(isMap)
      // Others are somebody's own.
      .filter((item) => textAt(item["metadata"], "name").startsWith(CHART_OBJECT))
      .map((item) => [textAt(item["metadata"], "name").replace(CHART_OBJECT, ""), chartState(item)] as const),
  );
}
