/** Keeps `./dev up` from being silent, and ends a wait only when its subject has stopped making progress. */
import type { Clock } from "../../lib/core/ports.ts";

const CHECK_MS = 1_000;
const MAX_SILENCE_MS = 30_000;
/** A node gives up on k0s after 15 minutes and says why. That error is more useful than a stall, so it comes first. */
export const STALL_MINUTES = 20;

export class StalledError extends Error {}

export interface MonitoredWait<T> {
  /** The text that completes "waiting for …". */
  readonly what: string;
  /** Tells the user where to find out more, as in "the log is in FILE". */
  readonly logHint: string;
  /** Returns the result, or undefined to keep waiting. It must not hang, and throws if the subject has failed. */
  readonly poll: () => Promise<T | undefined> | T | undefined;
  /** Returns a value that changes with progress, and not with the mere passing of time. */
  readonly readProgress: () => string | number;
  readonly readActivity?: () => string | undefined;
}

export interface ProgressMonitor {
  readonly print: (text: string) => void;
  /** Prints what is being waited for, if nothing was printed for half a minute. Call it every second or so. */
  readonly breakSilence: () => void;
  /** Throws a StalledError after STALL_MINUTES without progress. There is no limit on the total time. */
  readonly waitFor: <T>(wait: MonitoredWait<T>) => Promise<T>;
}

const describeWait = ({ what, readActivity }: MonitoredWait<unknown>): string => {
  const activity = readActivity?.();
  return `waiting for ${what}${activity === undefined ? "" : ` (${activity})`}`;
};

export function createProgressMonitor(
  clock: Pick<Clock, "monotonicMs" | "sleep">,
  write: (line: string) => void,
): ProgressMonitor {
  const secondsSince = (ms: number): number => Math.round((clock.monotonicMs() - ms) / 1000);
  const lastProgressMs = new Map<MonitoredWait<unknown>, number>();
  let printedMs = clock.monotonicMs();
  const print = (text: string): void => {
    printedMs = clock.monotonicMs();
    write(text);
  };
  return {
    print,
    breakSilence() {
      if (clock.monotonicMs() - printedMs < MAX_SILENCE_MS) return;
      if (lastProgressMs.size === 0) print("still working on the step above");
      for (const [wait, atMs] of lastProgressMs)
        print(`still ${describeWait(wait)}; last progress ${secondsSince(atMs)} s ago`);
    },
    async waitFor(wait) {
      let last = { progress: wait.readProgress(), atMs: clock.monotonicMs() };
      try {
        for (;;) {
          lastProgressMs.set(wait, last.atMs);
          const result = await wait.poll();
          if (result !== undefined) return result;
          const progress = wait.readProgress();
          if (progress !== last.progress) last = { progress, atMs: clock.monotonicMs() };
          if (secondsSince(last.atMs) >= STALL_MINUTES * 60)
            throw new StalledError(
              `no progress for ${STALL_MINUTES} minutes while ${describeWait(wait)}; ${wait.logHint}`,
            );
          await clock.sleep(CHECK_MS);
        }
      } finally {
        lastProgressMs.delete(wait);
      }
    },
  };
}
