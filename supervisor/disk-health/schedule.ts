/** When a node's turn comes. Its machine id picks one moment of each period, so nodes installed together are spread. Pure. */
import { sha256Of } from "../../lib/core/sha256.ts";

const DAY_MS = 86_400_000;
export const SCRUB_PERIOD_MS = 28 * DAY_MS;
export const TRIM_PERIOD_MS = 7 * DAY_MS;

/**
 * The next turn after now, or the recorded one where that is earlier: a missed turn stays due, and one that a wrong
 * clock put far into the future is brought back.
 */
export function dueAt(machineId: string, periodMs: number, nowMs: number, recorded?: string): string {
  const offsetMs = Number.parseInt(sha256Of(`${machineId} ${periodMs}`).slice(0, 12), 16) % periodMs;
  const nextMs = offsetMs + (Math.floor((nowMs - offsetMs) / periodMs) + 1) * periodMs;
  return new Date(recorded === undefined ? nextMs : Math.min(nextMs, Date.parse(recorded))).toISOString();
}
