/** The state of a manifest stack with rejected objects, kept between polls of the journal. */
import type { ManifestRejection } from "./refusals.ts";

export interface RejectedStackState {
  readonly refusal: ManifestRejection;
  /** The formatted rejection. Set once k0s has given up. */
  readonly message?: string;
  /** How many retries were triggered for these reasons. `triedMs` is the wall-clock time of the last one. */
  readonly tries: number;
  readonly triedMs?: number;
}

/** After this much silence k0s has stopped retrying, because it waits less than half a minute between attempts. */
const QUIET_MS = 60_000;
const MAX_RETRY_DELAY_MS = 32 * 60_000;

const reasonsKey = ({ reasons }: ManifestRejection): string => [...reasons].toSorted().join("\n");

export function withStackRejection(
  before: RejectedStackState | undefined,
  refusal: ManifestRejection,
): RejectedStackState {
  return before !== undefined && reasonsKey(before.refusal) === reasonsKey(refusal)
    ? { ...before, refusal }
    : { refusal, tries: 0 };
}

export type RejectedStackAction =
  /** k0s is still retrying, or a retry has just been triggered. */
  | "wait"
  /** The cluster should be queried, because k0s logs nothing when an attempt succeeds. */
  | "ask"
  /** k0s has given up and does nothing until one of the stack's files changes. */
  | "given-up";

/**
 * Decides what to do next about a rejected stack. `touchedMs` is when one of its files was last written, or when k0s
 * started.
 */
export function nextRejectedStackAction(
  { refusal, triedMs = 0 }: RejectedStackState,
  touchedMs: number,
  nowMs: number,
): RejectedStackAction {
  const lastMs = Math.max(triedMs, touchedMs);
  if (refusal.isLast && lastMs <= refusal.atMs) return "given-up";
  return nowMs - Math.max(lastMs, refusal.atMs) < QUIET_MS ? "wait" : "ask";
}

/**
 * Returns true when the exponential backoff has passed. The obstacle, such as a webhook without a pod or a missing
 * namespace, may be gone by then.
 */
export const isStackRetryDue = ({ refusal, tries }: RejectedStackState, nowMs: number): boolean =>
  nowMs - refusal.atMs >= Math.min(2 ** tries * QUIET_MS, MAX_RETRY_DELAY_MS);
