/** What a node and its clients must agree on for a change that is rolled back unless it is confirmed in time. */
import { parseDuration } from "../config/values/duration.ts";

/**
 * The allowed range of --confirm-within. With less time, a slow link alone would cause a rollback. With more, operators
 * forget that a change is pending.
 */
export const CONFIRM_WITHIN_RANGE = {
  minMs: 5_000,
  maxMs: 3_600_000,
  words: "between 5s and 1h, e.g. 30s, 2m, 1m30s",
} as const;

/** Parses a `confirmWithin` duration into milliseconds. Returns undefined if it is invalid or out of range. */
export function parseConfirmWithin(text: string): number | undefined {
  const ms = parseDuration(text);
  return ms === undefined || ms < CONFIRM_WITHIN_RANGE.minMs || ms > CONFIRM_WITHIN_RANGE.maxMs ? undefined : ms;
}
