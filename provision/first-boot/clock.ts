/**
 * Decides whether the system clock can be trusted before certificates are issued. With a wrong clock they would be not
 * yet valid or already expired. The clock floor is the latest moment that is known to have passed.
 */
export interface EarliestPlausibleTime {
  /** The time when the OS image was built. */
  readonly imageMs: number;
  /** The latest time that an NTP server or an operator has confirmed. */
  readonly lastSeenMs?: number;
}

export type ClockVerdict =
  | { readonly kind: "ok" }
  /** The time is plausible, but the wait for NTP ended without confirming it. */
  | { readonly kind: "warn"; readonly message: string }
  | { readonly kind: "wait"; readonly message: string };

const yearMs = 365.25 * 24 * 3600 * 1000;
/** A time this far past the floor more likely comes from a broken clock than from a very old image. */
const maxPlausibleAgeMs = 10 * yearMs;
export const ntpSyncWaitMs = 120_000;

export const getClockFloorMs = (floor: EarliestPlausibleTime): number => Math.max(floor.imageMs, floor.lastSeenMs ?? 0);

/**
 * The prefix of every message that says the clock must be fixed by an operator or NTP. When it appears, the console
 * offers its key for setting the time.
 */
export const WRONG_CLOCK_MESSAGE_PREFIX = "waiting for the right time";

export const SET_TIME_HINT = "set an NTP server (corium.ntp=), press s on the console or run 'cctl time set'";

export function evaluateClock(input: {
  readonly nowMs: number;
  readonly floor: EarliestPlausibleTime;
  readonly isSynced: boolean;
  /** How long the node has already waited for NTP. */
  readonly waitedMs: number;
}): ClockVerdict {
  const floor = getClockFloorMs(input.floor);
  const now = formatIsoMinute(input.nowMs);
  if (input.nowMs < floor) {
    return {
      kind: "wait",
      message: `${WRONG_CLOCK_MESSAGE_PREFIX}: the clock reads ${now}, but it must be after ${formatIsoMinute(floor)}; ${SET_TIME_HINT}`,
    };
  }
  if (input.isSynced) return { kind: "ok" };
  if (input.nowMs > floor + maxPlausibleAgeMs) {
    return {
      kind: "wait",
      message: `${WRONG_CLOCK_MESSAGE_PREFIX}: the clock reads ${now}, implausibly long after ${formatIsoMinute(floor)}; ${SET_TIME_HINT}`,
    };
  }
  if (input.waitedMs < ntpSyncWaitMs) {
    const remainingSeconds = Math.ceil((ntpSyncWaitMs - input.waitedMs) / 1000);
    // The remaining time is rounded so that a slow console is not redrawn every second.
    return {
      kind: "wait",
      message: `waiting up to ${Math.ceil(remainingSeconds / 30) * 30} s for time synchronization (the clock reads ${now.slice(0, 10)})`,
    };
  }
  return { kind: "warn", message: `no NTP server responded; continuing with the unverified clock (${now})` };
}

/** Formats a time to the minute, because a message that changes every second would flood a serial console. */
export function formatIsoMinute(ms: number): string {
  const text = Number.isFinite(ms) && Math.abs(ms) < 8.64e15 ? new Date(ms).toISOString() : String(ms);
  return text.replace(/:\d\d\.\d+Z$/, "Z");
}
