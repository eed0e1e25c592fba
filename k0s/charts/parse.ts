/** The state of a Helm release according to k0s's Chart object. A failing release never stops k0s itself. */
import { parse } from "yaml";
import { getValueAtPath } from "../../config/path.ts";
import { canonicalJson } from "../../lib/core/canonical-json.ts";
import { parseJson } from "../../lib/core/json.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { hasSecretContent, listSecretChartStrings } from "../secret-content.ts";
import { redactKnownSecrets, redactSecretStrings } from "../fill.ts";
import { isMap } from "../merge.ts";
import type { KubectlGetResult, KubernetesObjectRef } from "../objects/parse.ts";
import { findSecretLikeValues } from "../secret-like.ts";

export interface ChartState {
  /**
   * The release's revision, or 0 if there is none. It proves nothing alone: a failed upgrade also uses one up, and a
   * reinstall starts over.
   */
  readonly revision: number;
  /** The time of k0s's last status update, in k0s's own format. */
  readonly updated: string;
  /** Helm's error message, or an empty string if there is none. */
  readonly error: string;
  /**
   * The release that the Chart's spec requests. This and the following fields are absent from states that an older
   * Corium release stored.
   */
  readonly wanted?: HelmRelease;
  /** The release that Helm has installed. Absent if it never installed one. */
  readonly released?: HelmRelease;
  /**
   * The SHA-256 of the values in the Chart's spec. Only the hash is kept, because this state is stored and the values
   * may hold secrets.
   */
  readonly values?: string;
  /** The `hashValuesData` of the same values, which ignores how they are written. Only a chart with an error has it. */
  readonly valuesData?: string;
  /** Why k0s cannot read the repository, if the release does not need it. `error` is empty then. */
  readonly repositoryError?: string;
  /** The deletion time of a chart that is still being uninstalled. */
  readonly leavingSinceMs?: number;
  /** The Helm timeout from the Chart's spec. */
  readonly timeout?: string;
  /** Set if Helm has not finished an attempt with the values in the Chart's spec. */
  readonly hasNewValues?: true;
  /** The chart's location, without the prefix of a pause. */
  readonly chartName?: string;
  readonly resourceVersion?: string;
  readonly pause?: UpgradePause;
  /**
   * Why a provisional pause of these settings was last lifted: `released`, `interrupted`, or the time of the first
   * failure that was not a hook's.
   */
  readonly lifted?: string;
}

/** Records why k0s may start no further upgrade. `updated` and `revision` are those of the status at that time. */
export interface UpgradePause extends Pick<ChartState, "updated" | "revision"> {
  readonly cause: string;
  /** The Helm revision of the attempt that was about to time out, or that has hooks. */
  readonly attempt?: string;
  /** Set from the start of an attempt with hooks until the hook guard has checked how it ended. */
  readonly isProvisional?: true;
  /** Set if the hook guard has made the pause final, so that it stays even if the attempt was interrupted. */
  readonly isChecked?: true;
  /** The last lines that the failed hook printed, masked and escaped. */
  readonly log?: readonly string[];
}

export const PAUSED_CHART_PREFIX = "/upgrade-paused-by-corium/";
export const PAUSE_ANNOTATION = "corium/upgrade-paused";
export const LIFTED_ANNOTATION = "corium/upgrade-pause-lifted";

export interface HelmRelease {
  readonly name: string;
  readonly namespace: string;
  /** The chart version. An empty string means the latest. */
  readonly version: string;
}

const CHART_OBJECT_PREFIX = "k0s-addon-chart-";

export const chartObjectRef = (name: string): KubernetesObjectRef => ({
  resource: "charts.helm.k0sproject.io",
  namespace: "kube-system",
  name: `${CHART_OBJECT_PREFIX}${name}`,
});

/**
 * Whether a chart still exists in the cluster. It may be dropped from the configuration only if the cluster itself
 * reports it as `gone`.
 */
export type ChartPresence =
  /** `leaving` means that the chart is deleted but its uninstall has not finished. */
  { readonly is: "gone" | "there" | "leaving" } | { readonly is: "unknown"; readonly why: string };

export function chartPresenceOf(found: KubectlGetResult): ChartPresence {
  switch (found.is) {
    case "there":
      return {
        is: getValueAtPath(found.object, ["metadata", "deletionTimestamp"]) === undefined ? "there" : "leaving",
      };
    case "absent":
      return { is: "gone" };
    case "no-such-kind":
      // k0s creates the Chart resource type at each start, so its absence points to a cluster problem and does not
      // prove an uninstall.
      return { is: "unknown", why: "the cluster has no Chart resource type" };
    case "unknown":
      return found;
    default:
      return found satisfies never;
  }
}

const textAt = (value: unknown, key: string): string => {
  const found = getValueAtPath(value, [key]);
  return typeof found === "string" ? found : "";
};

const releaseAt = (value: unknown): HelmRelease | undefined => {
  const name = textAt(value, "releaseName");
  return name === "" ? undefined : { name, namespace: textAt(value, "namespace"), version: textAt(value, "version") };
};

/** Returns true for a deleted chart whose status lacks the release name that k0s needs to uninstall it. */
export const isChartDeletionStuck = ({ leavingSinceMs, released, wanted }: ChartState): boolean =>
  leavingSinceMs !== undefined && released === undefined && wanted !== undefined;

function parseValues(spec: unknown): unknown {
  try {
    return parse(textAt(spec, "values"), { uniqueKeys: false });
  } catch {
    // k0s cannot parse these values either, and gives Helm none.
    return undefined;
  }
}

export const hashValuesData = (values: unknown): string => sha256Of(canonicalJson(values ?? {}));

/** Helm's errors may quote the values, and anyone with read access to the node sees the message. */
function describeFailure(error: string, spec: unknown): Pick<ChartState, "error" | "valuesData"> {
  const values = parseValues(spec);
  const secrets = new Map([
    ...findSecretLikeValues("repository", getValueAtPath(spec, ["repository"])),
    ...findSecretLikeValues("values", values),
  ]);
  const masked = redactSecretStrings(error, listSecretChartStrings(textAt(spec, "values")));
  return { error: redactKnownSecrets(masked, secrets), valuesData: hashValuesData(values) };
}

export const hashChartValues = (values: string): string => sha256Of(values.trim());

/** A damaged annotation matches no status, so its pause is lifted. */
function pauseOf(metadata: unknown): UpgradePause {
  const pause = parseJson(textAt(getValueAtPath(metadata, ["annotations"]), PAUSE_ANNOTATION));
  const revision = Number(getValueAtPath(pause, ["revision"]) ?? -1);
  const log = getValueAtPath(pause, ["log"]);
  return {
    cause: textAt(pause, "cause"),
    updated: textAt(pause, "updated"),
    attempt: textAt(pause, "attempt"),
    revision,
    ...(getValueAtPath(pause, ["isProvisional"]) === true && { isProvisional: true }),
    ...(getValueAtPath(pause, ["isChecked"]) === true && { isChecked: true }),
    ...(Array.isArray(log) && { log: log.map(String) }),
  };
}

function chartState(item: Readonly<Record<string, unknown>>): ChartState {
  const { spec, status, metadata } = item;
  const revision = getValueAtPath(status, ["revision"]);
  const [wanted, released, timeout] = [releaseAt(spec), releaseAt(status), textAt(spec, "timeout")];
  const leavingSinceMs = Date.parse(textAt(metadata, "deletionTimestamp"));
  const [chartName, resourceVersion] = [textAt(spec, "chartName"), textAt(metadata, "resourceVersion")];
  const lifted = textAt(getValueAtPath(metadata, ["annotations"]), LIFTED_ANNOTATION);
  const triedHash = textAt(status, "valuesHash");
  const wantedHash = sha256Of(textAt(spec, "releaseName") + textAt(spec, "values"));
  // An error from an attempt with earlier secret values may quote them, and they can no longer be recognized.
  const isUnmaskable = triedHash !== "" && triedHash !== wantedHash && hasSecretContent(textAt(spec, "values"));
  const error = isUnmaskable ? "" : textAt(status, "error");
  return {
    revision: typeof revision === "number" ? revision : 0,
    updated: textAt(status, "updated"),
    ...(error === "" ? { error } : describeFailure(error, spec)),
    ...(wanted === undefined ? {} : { wanted, values: hashChartValues(textAt(spec, "values")) }),
    ...(released === undefined ? {} : { released }),
    ...(Number.isNaN(leavingSinceMs) ? {} : { leavingSinceMs }),
    ...(timeout === "" ? {} : { timeout }),
    ...(triedHash !== "" && triedHash !== wantedHash && { hasNewValues: true }),
    ...(chartName !== "" && { chartName: chartName.replace(PAUSED_CHART_PREFIX, "") }),
    ...(resourceVersion !== "" && { resourceVersion }),
    ...(chartName.startsWith(PAUSED_CHART_PREFIX) && { pause: pauseOf(metadata) }),
    ...(lifted !== "" && { lifted }),
  };
}

/**
 * Parses `k0s kubectl get charts.helm.k0sproject.io -o json` into states by add-on name. Returns undefined for any
 * other output.
 */
export function parseChartStates(stdout: string): ReadonlyMap<string, ChartState> | undefined {
  const items = getValueAtPath(parseJson(stdout), ["items"]);
  if (!Array.isArray(items)) return undefined;
  return new Map(
    items
      .filter(isMap)
      // Charts without k0s's prefix were created by users.
      .filter((item) => textAt(item["metadata"], "name").startsWith(CHART_OBJECT_PREFIX))
      .map((item) => [textAt(item["metadata"], "name").replace(CHART_OBJECT_PREFIX, ""), chartState(item)] as const),
  );
}
