/** Simulated time for many concurrent tasks. It jumps to the next timer once every task is waiting. */

export interface SimulatedTime {
  readonly nowMs: () => number;
  readonly sleep: (ms: number, signal?: AbortSignal) => Promise<void>;
  /** Lets time pass until the work has ended. Time stands still while `isWaiting` returns false. */
  readonly runUntil: <T>(work: Promise<T>, isWaiting?: () => boolean) => Promise<T>;
}

/** A task that awaits this never continues, like the code of a killed process. */
export const hang = (): Promise<never> => new Promise(() => undefined);

export function createSimulatedTime(): SimulatedTime {
  let nowMs = 0;
  const timers = new Map<number, Set<() => void>>();
  return {
    nowMs: () => nowMs,
    sleep: (ms, signal) =>
      new Promise((resolve) => {
        if (signal?.aborted === true) return resolve();
        const due = timers.get(nowMs + ms) ?? new Set();
        const wake = (): void => {
          due.delete(wake);
          signal?.removeEventListener("abort", wake);
          resolve();
        };
        timers.set(nowMs + ms, due.add(wake));
        signal?.addEventListener("abort", wake);
      }),
    async runUntil(work, isWaiting = () => true) {
      const state = { hasEnded: false };
      const end = (): void => void (state.hasEnded = true);
      work.then(end, end);
      for (;;) {
        await new Promise((resolve) => setImmediate(resolve));
        if (state.hasEnded) return work;
        if (!isWaiting()) continue;
        if (timers.size === 0) throw new Error("every task is waiting, and no timer is set");
        nowMs = Math.min(...timers.keys());
        const due = timers.get(nowMs) ?? [];
        timers.delete(nowMs);
        for (const wake of due) wake();
      }
    },
  };
}
