/** One look at the machine answers all who ask at about the same time. Nothing is looked at until somebody asks. */
import type { Clock } from "../../lib/core/ports.ts";

/** For so long from its beginning a look may answer for the machine, where nothing is known to have happened. */
export const RECENT_MS = 1_000;

export interface SharedLook<T> {
  /** By a look that begins after the question: what ended meanwhile would still be under way in an older one. */
  readonly now: () => Promise<T>;
  /** By one that began within RECENT_MS, and after the last change that is known. */
  readonly recent: () => Promise<T>;
  /** For a screen that asks again and again: by one that is under way or ended within that time, unless it is outdated. */
  readonly within: (maxAgeMs: number) => Promise<T>;
  /** Something was changed, which no look that has begun shows for sure. */
  readonly outdate: () => void;
}

interface Look<T> {
  readonly answer: Promise<T>;
  readonly beganMs: number;
  readonly revision: number;
  endedMs?: number;
  isOutdated?: true;
}

/** `revision`: another number after each write to the records, by whichever process. */
export function sharedLook<T>(
  take: () => Promise<T>,
  clock: Pick<Clock, "monotonicMs">,
  revision: () => number,
): SharedLook<T> {
  let latest: Look<T> | undefined;
  /** Begins when the one that is under way ends. */
  let next: Promise<T> | undefined;

  async function begin(): Promise<T> {
    next = undefined;
    const look: Look<T> = { revision: revision(), beganMs: clock.monotonicMs(), answer: take() };
    latest = look;
    try {
      return await look.answer;
    } catch (thrown) {
      look.isOutdated = true;
      throw thrown;
    } finally {
      look.endedMs = clock.monotonicMs();
    }
  }

  const now = (): Promise<T> =>
    next ??
    (latest === undefined || latest.endedMs !== undefined ? begin() : (next = latest.answer.then(begin, begin)));
  const ifStill = (isGood: (look: Look<T>) => boolean): Promise<T> =>
    latest !== undefined && latest.isOutdated !== true && isGood(latest) ? latest.answer : now();

  return {
    now,
    recent: () => ifStill((look) => clock.monotonicMs() - look.beganMs < RECENT_MS && look.revision === revision()),
    within: (maxAgeMs) => ifStill(({ endedMs }) => endedMs === undefined || clock.monotonicMs() - endedMs < maxAgeMs),
    outdate() {
      if (latest !== undefined) latest.isOutdated = true;
    },
  };
}
