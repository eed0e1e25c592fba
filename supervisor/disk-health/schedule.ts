/**
 * Computes when a node's next scrub or trim is due. The machine ID selects a fixed time in each period, so nodes
 * installed together do not all run at once. This file is pure.
 */
import { sha256Of } from "../../lib/core/sha256.ts";

const DAY_MS = 86_400_000;
export const SCRUB_PERIOD_MS = 28 * DAY_MS;
export const TRIM_PERIOD_MS = 7 * DAY_MS;

/**
 * Returns the next scheduled time after now, or the recorded time if that is earlier. A missed run therefore stays due,
 * and a time that a wrong clock put far in the future is corrected.
 */
export function computeDiskMaintenanceDueTime(
  machineId: string,
  periodMs: number,
  nowMs: number,
  recorded?: string,
): string {
  const offsetMs = Number.parseInt(sha256Of(`${machineId} ${periodMs}`).slice(0, 12), 16) % periodMs;
  const nextMs = offsetMs + (Math.floor((nowMs - offsetMs) / periodMs) + 1) * periodMs;
  return new Date(recorded === undefined ? nextMs : Math.min(nextMs, Date.parse(recorded))).toISOString();
}
