/**
 * Detects a k0s crash loop. k0s gives each component two minutes to become ready, exits if one does not, and relies on
 * being restarted: on a slow disk, without a quorum, or after an interrupted join. A single exit therefore means
 * nothing, but repeated exits for the same reason do.
 */
import type { UnitStatus } from "../../lib/core/ports.ts";

/** The exits of a k0s unit observed since a wait for it began. */
export interface K0sExitHistory {
  /** systemd's restart counter at the last poll. */
  readonly restarts: number;
  /** The error message of the most recent exit. */
  readonly reason?: string;
  /** The number of consecutive exits for this reason. `sinceMs` is the time of the first. */
  readonly count: number;
  readonly sinceMs: number;
}

const LOOP_EXITS = 3;
const LOOP_MS = 2 * 60_000;

export const createK0sExitHistory = ({ restarts }: Pick<UnitStatus, "restarts">, atMs: number): K0sExitHistory => ({
  restarts,
  count: 0,
  sinceMs: atMs,
});

/**
 * Returns true while systemd waits to restart a unit that exited. The exit reason is then at the end of the journal.
 */
export const isAwaitingAutoRestart = ({ activeState, subState }: UnitStatus): boolean =>
  activeState === "activating" && subState.startsWith("auto-restart");

/** k0s ends each failed run with such a line. Its components' lines start with a time and a name instead. */
const FATAL_LINE = /^(?:Error|panic|fatal error): (.+)/;
/** Matches systemd's line for a process that was killed, by hand or for lack of memory, and so logged no error. */
const KILLED = /: Main process exited, code=(?:killed|dumped), status=(\S+)/;

/** Finds the reason for k0s's most recent exit in its journal. */
export function findK0sExitReason(journal: readonly string[]): string | undefined {
  const line = journal.findLast((each) => FATAL_LINE.test(each) || KILLED.test(each)) ?? "";
  const killed = KILLED.exec(line)?.[1];
  return killed === undefined ? FATAL_LINE.exec(line)?.[1]?.trim() : `the process was killed (${killed})`;
}

/** Compares exit reasons without their numbers, because ports, times and counters differ between attempts. */
const isSameReason = (one: string | undefined, other: string | undefined): boolean =>
  one?.replaceAll(/\d+/g, "0") === other?.replaceAll(/\d+/g, "0");

/**
 * Adds the exits since the last poll to the history. `reason` is the latest exit's error, or undefined if k0s logged
 * none.
 */
export function updateK0sExitHistory(
  before: K0sExitHistory,
  { restarts }: Pick<UnitStatus, "restarts">,
  reason: string | undefined,
  atMs: number,
): K0sExitHistory {
  // Either nothing has exited, or a manual start has reset systemd's counter.
  if (restarts <= before.restarts) return { ...before, restarts };
  const isAgain = before.count > 0 && isSameReason(before.reason, reason);
  return {
    restarts,
    ...(reason === undefined ? {} : { reason }),
    count: (isAgain ? before.count : 0) + restarts - before.restarts,
    sinceMs: isAgain ? before.sinceMs : atMs,
  };
}

export const isCrashLoop = ({ count, sinceMs }: K0sExitHistory, nowMs: number): boolean =>
  count >= LOOP_EXITS && nowMs - sinceMs >= LOOP_MS;
