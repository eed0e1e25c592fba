/** Helm's own records of an upgrade or a rollback that is not over. While one stands helm begins nothing else of that release. */
import type { ChartState } from "./parse.ts";

export interface PendingRecord {
  readonly namespace: string;
  readonly release: string;
  /** The version of the release that it would become. */
  readonly version: string;
  readonly sinceMs: number;
}

/** A first installation is not among them: k0s begins an interrupted one anew by itself. */
export const PENDING = "owner=helm,status in (pending-upgrade,pending-rollback)";

/** Metadata alone: the record itself holds the values of the add-on. */
export const PENDING_TEMPLATE =
  '{range .items[*]}{.metadata.namespace}{" "}{.metadata.labels.name}{" "}{.metadata.labels.version}{" "}{.metadata.creationTimestamp}{"\\n"}{end}';

/** Undefined for anything else than what the template makes. */
export function parsePending(stdout: string): readonly PendingRecord[] | undefined {
  const records: PendingRecord[] = [];
  for (const line of stdout.split("\n").filter((each) => each.trim() !== "")) {
    const [namespace = "", release = "", version = "", at = ""] = line.split(" ");
    const sinceMs = Date.parse(at);
    if (version === "" || Number.isNaN(sinceMs)) return undefined;
    records.push({ namespace, release, version, sinceMs });
  }
  return records;
}

export const isOf = ({ namespace, release }: PendingRecord, { released }: ChartState): boolean =>
  released !== undefined && released.name === release && released.namespace === namespace;

/** What k0s says when it meets one, of its own or of somebody else. */
export const isHeldUp = ({ error }: ChartState): boolean =>
  error.includes("another operation (install/upgrade/rollback) is in progress");

/** What k0s lets helm wait when the chart says nothing else. */
const TIMEOUT_MS = 10 * 60_000;
/** From the end of that until helm has written what became of it. */
const MARGIN_MS = 60_000;
const UNITS: Readonly<Record<string, number>> = { h: 3_600_000, m: 60_000, s: 1_000 };

/** `1h30m0s` */
function durationMs(text: string): number {
  let sum = 0;
  for (const [, count = "", unit = ""] of text.matchAll(/(\d+(?:\.\d+)?)(h|m|s)(?![a-z])/g)) {
    sum += Number(count) * (UNITS[unit] ?? 0);
  }
  return sum;
}

/**
 * Whether nobody works on it any more: it is from before the only controller of the cluster was started, or older than helm
 * waits for anything.
 */
export function isAbandoned(
  { sinceMs }: PendingRecord,
  { timeout = "" }: Pick<ChartState, "timeout">,
  now: {
    readonly nowMs: number;
    /** The start time of the only controller; absent where there are more. */ readonly startedMs?: number;
  },
): boolean {
  if (now.startedMs !== undefined && sinceMs < now.startedMs) return true;
  return now.nowMs - sinceMs > Math.max(TIMEOUT_MS, durationMs(timeout)) + MARGIN_MS;
}
