/**
 * Lets callers that arrive at about the same time share one snapshot of the machine. A snapshot is taken only on
 * request.
 */
import type { Clock } from "../../lib/core/ports.ts";

/** A snapshot may be reused for this long after it started, as long as no change is known. */
export const STATUS_CACHE_MAX_AGE_MS = 1_000;

export interface StatusCache<T> {
  /**
   * Returns a snapshot that starts after this call, because an older one could show finished work as still in progress.
   */
  readonly now: () => Promise<T>;
  /** Returns a snapshot that started within STATUS_CACHE_MAX_AGE_MS and after the last known change. */
  readonly recent: () => Promise<T>;
  /**
   * Returns a snapshot that is in progress or finished within `maxAgeMs`, unless it was invalidated. Meant for a screen
   * that polls.
   */
  readonly within: (maxAgeMs: number) => Promise<T>;
  /** Invalidates the current snapshot after a change that it may not include. */
  readonly invalidate: () => void;
}

interface Snapshot<T> {
  readonly answer: Promise<T>;
  readonly startedMs: number;
  readonly revision: number;
  endedMs?: number;
  isOutdated?: true;
}

/**
 * Creates a cache of snapshots taken by `take`. `revision` must return a new number after each database write by any
 * process.
 */
export function createStatusCache<T>(
  take: () => Promise<T>,
  clock: Pick<Clock, "monotonicMs">,
  revision: () => number,
): StatusCache<T> {
  let latest: Snapshot<T> | undefined;
  /** The queued snapshot, which starts when the current one finishes. */
  let next: Promise<T> | undefined;

  async function startSnapshot(): Promise<T> {
    next = undefined;
    const snapshot: Snapshot<T> = { revision: revision(), startedMs: clock.monotonicMs(), answer: take() };
    latest = snapshot;
    try {
      return await snapshot.answer;
    } catch (thrown) {
      snapshot.isOutdated = true;
      throw thrown;
    } finally {
      snapshot.endedMs = clock.monotonicMs();
    }
  }

  const now = (): Promise<T> =>
    next ??
    (latest === undefined || latest.endedMs !== undefined
      ? startSnapshot()
      : (next = latest.answer.then(startSnapshot, startSnapshot)));
  const reuseIf = (isUsable: (snapshot: Snapshot<T>) => boolean): Promise<T> =>
    latest !== undefined && latest.isOutdated !== true && isUsable(latest) ? latest.answer : now();

  return {
    now,
    recent: () =>
      reuseIf(
        (snapshot) =>
          clock.monotonicMs() - snapshot.startedMs < STATUS_CACHE_MAX_AGE_MS && snapshot.revision === revision(),
      ),
    within: (maxAgeMs) => reuseIf(({ endedMs }) => endedMs === undefined || clock.monotonicMs() - endedMs < maxAgeMs),
    invalidate() {
      if (latest !== undefined) latest.isOutdated = true;
    },
  };
}
