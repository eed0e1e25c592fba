import type { Clock } from "../core/ports.ts";

export interface PollOptions<T = unknown> {
  readonly intervalMs: number;
  readonly timeoutMs?: number;
  readonly maxAttempts?: number;
  readonly signal?: AbortSignal | undefined;
  /** Called before each pause with the result that was not accepted. */
  readonly onWait?: (result: T) => void;
}

/**
 * Calls `attempt` until `isDone` accepts its result, a limit is reached or the signal is aborted. Returns the last
 * result in every case, so the caller decides what a timeout means. There is always at least one attempt.
 */
export async function pollUntil<T>(
  clock: Pick<Clock, "monotonicMs" | "sleep">,
  { intervalMs, timeoutMs = Infinity, maxAttempts = Infinity, signal, onWait }: PollOptions<T>,
  attempt: () => Promise<T>,
  isDone: (result: T) => boolean = Boolean,
): Promise<T> {
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  for (let attempts = 1; ; attempts += 1) {
    const result = await attempt();
    if (isDone(result) || attempts >= maxAttempts || clock.monotonicMs() >= deadlineMs) return result;
    onWait?.(result);
    await clock.sleep(intervalMs, signal);
    if (signal?.aborted === true) return result;
  }
}
