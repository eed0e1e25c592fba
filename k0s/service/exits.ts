/**
 * What exits of k0s mean. It gives each of its parts two minutes, ends when one was not ready in time, and relies on being
 * started again: on a slow disk, without a quorum, after a join that was cut off. So one exit says nothing; the same reason
 * again and again does. Pure.
 */
import type { UnitStatus } from "../../lib/core/ports.ts";

/** What was seen of a unit since a wait for it began. */
export interface Exits {
  /** systemd's own count at the last look. */
  readonly restarts: number;
  /** What k0s said last, each time that it ended. */
  readonly reason?: string;
  /** How often in a row for this reason, and since when. */
  readonly count: number;
  readonly sinceMs: number;
}

const LOOP_EXITS = 3;
const LOOP_MS = 2 * 60_000;

export const noExits = ({ restarts }: Pick<UnitStatus, "restarts">, atMs: number): Exits => ({
  restarts,
  count: 0,
  sinceMs: atMs,
});

/** k0s has ended, and systemd waits before it starts it again: its last words are the journal's last. */
export const isBetweenRuns = ({ activeState, subState }: UnitStatus): boolean =>
  activeState === "activating" && subState.startsWith("auto-restart");

/** k0s ends each failed run with one such line; its parts write theirs with a time and a name before it. */
const LAST_WORDS = /^(?:Error|panic|fatal error): (.+)/;
/** The line of systemd, about a run that could say nothing: memory ran out, or somebody killed it. */
const KILLED = /: Main process exited, code=(?:killed|dumped), status=(\S+)/;

/** Why k0s ended, when it did last. */
export function lastError(journal: readonly string[]): string | undefined {
  const line = journal.findLast((each) => LAST_WORDS.test(each) || KILLED.test(each)) ?? "";
  const killed = KILLED.exec(line)?.[1];
  return killed === undefined ? LAST_WORDS.exec(line)?.[1]?.trim() : `it was killed (${killed})`;
}

/** Ports, times and counters differ from one try to the next. */
const isSame = (one: string | undefined, other: string | undefined): boolean =>
  one?.replaceAll(/\d+/g, "0") === other?.replaceAll(/\d+/g, "0");

/** `reason`: of the exit that this look shows; undefined also where k0s was killed and said nothing. */
export function countExits(
  before: Exits,
  { restarts }: Pick<UnitStatus, "restarts">,
  reason: string | undefined,
  atMs: number,
): Exits {
  // Somebody started it by hand: systemd counts anew.
  if (restarts <= before.restarts) return { ...before, restarts };
  const isAgain = before.count > 0 && isSame(before.reason, reason);
  return {
    restarts,
    ...(reason === undefined ? {} : { reason }),
    count: (isAgain ? before.count : 0) + restarts - before.restarts,
    sinceMs: isAgain ? before.sinceMs : atMs,
  };
}

export const isLoop = ({ count, sinceMs }: Exits, nowMs: number): boolean =>
  count >= LOOP_EXITS && nowMs - sinceMs >= LOOP_MS;
