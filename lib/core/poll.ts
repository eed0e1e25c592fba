import type { Clock } from "./ports.ts";

export interface PollOptions {
  readonly timeoutMs: number;
  readonly intervalMs: number;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Calls `attempt` until `isDone` accepts its result, the timeout has passed or the signal is aborted. Returns the last
 * result in every case, so the caller decides what a timeout means. There is always at least one attempt.
 */
export async function pollUntil<T>(
  clock: Pick<Clock, "monotonicMs" | "sleep">,
  { timeoutMs, intervalMs, signal }: PollOptions,
  attempt: () => Promise<T>,
  isDone: (result: T) => boolean,
): Promise<T> {
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  for (;;) {
    const result = await attempt();
    if (isDone(result) || clock.monotonicMs() >= deadlineMs) return result;
    await clock.sleep(intervalMs, signal);
    if (signal?.aborted === true) return result;
  }
}
