/**
 * Helm's record of an unfinished upgrade or rollback. While it exists, Helm starts no other operation on that release.
 */
import type { ChartState } from "./parse.ts";

export interface PendingHelmOperation {
  readonly namespace: string;
  readonly release: string;
  /** The release revision that the operation would create. */
  readonly version: string;
  readonly sinceMs: number;
}

/**
 * The label selector for Helm's pending upgrades and rollbacks. First installs are left out, because k0s restarts an
 * interrupted one by itself.
 */
export const PENDING_HELM_SELECTOR = "owner=helm,status in (pending-upgrade,pending-rollback)";

/**
 * A JSONPath template that prints only the metadata of Helm's records, because their data holds the add-on's values.
 */
export const PENDING_HELM_JSONPATH =
  '{range .items[*]}{.metadata.namespace}{" "}{.metadata.labels.name}{" "}{.metadata.labels.version}{" "}{.metadata.creationTimestamp}{"\\n"}{end}';

/** Parses the output of `PENDING_HELM_JSONPATH`. Returns undefined for any other output. */
export function parsePendingHelmOperations(stdout: string): readonly PendingHelmOperation[] | undefined {
  const records: PendingHelmOperation[] = [];
  for (const line of stdout.split("\n").filter((each) => each.trim() !== "")) {
    const [namespace = "", release = "", version = "", at = ""] = line.split(" ");
    const sinceMs = Date.parse(at);
    if (version === "" || Number.isNaN(sinceMs)) return undefined;
    records.push({ namespace, release, version, sinceMs });
  }
  return records;
}

export const isHelmOperationOfChart = (
  { namespace, release }: PendingHelmOperation,
  { released }: ChartState,
): boolean => released !== undefined && released.name === release && released.namespace === namespace;

/** Returns true if the chart's error says that another Helm operation is in progress, whoever started it. */
export const isBlockedByHelmOperation = ({ error }: ChartState): boolean =>
  error.includes("another operation (install/upgrade/rollback) is in progress");

/** The Helm timeout that k0s uses when the chart sets none. */
const DEFAULT_HELM_TIMEOUT_MS = 10 * 60_000;
/** The time allowed after the timeout for Helm to record the outcome. */
const MARGIN_MS = 60_000;
const UNITS: Readonly<Record<string, number>> = { h: 3_600_000, m: 60_000, s: 1_000 };

/** Parses a Go duration such as `1h30m0s`. */
function durationMs(text: string): number {
  let sum = 0;
  for (const [, count = "", unit = ""] of text.matchAll(/(\d+(?:\.\d+)?)(h|m|s)(?![a-z])/g)) {
    sum += Number(count) * (UNITS[unit] ?? 0);
  }
  return sum;
}

/** Returns how long Helm waits for a chart with this timeout. k0s treats zero as unset. */
export const helmTimeoutMs = (timeout = ""): number => durationMs(timeout) || DEFAULT_HELM_TIMEOUT_MS;

/**
 * Returns true if nothing can still be working on the operation: it predates the start of the cluster's only
 * controller, or it is older than Helm's timeout.
 */
export function isHelmOperationAbandoned(
  { sinceMs }: PendingHelmOperation,
  { timeout = "" }: Pick<ChartState, "timeout">,
  now: {
    readonly nowMs: number;
    /** The start time of the only controller. Absent if there are several. */ readonly startedMs?: number;
  },
): boolean {
  if (now.startedMs !== undefined && sinceMs < now.startedMs) return true;
  return now.nowMs - sinceMs > Math.max(DEFAULT_HELM_TIMEOUT_MS, durationMs(timeout)) + MARGIN_MS;
}
