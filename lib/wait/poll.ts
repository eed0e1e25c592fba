import type { Clock } from "../core/ports.ts";

export interface PollOptions<T = unknown> {
  readonly intervalMs: number;
  /** If set, a slow attempt lengthens the pause that follows it, up to this limit. See `choosePauseMs`. */
  readonly maxIntervalMs?: number;
  readonly timeoutMs?: number;
  readonly maxAttempts?: number;
  readonly signal?: AbortSignal | undefined;
  /** Called before each pause with the result that was not accepted. */
  readonly onWait?: (result: T) => void;
}

const PAUSE_TO_ATTEMPT_RATIO = 4;

/**
 * Returns the pause after an attempt that took `tookMs`. Within the limits, polling takes at most a fifth of the time,
 * which leaves a slow machine's CPU to the work that is being waited for.
 */
export const choosePauseMs = (tookMs: number, minMs: number, maxMs: number): number =>
  Math.max(minMs, Math.min(PAUSE_TO_ATTEMPT_RATIO * tookMs, maxMs));

/**
 * Calls `attempt` until `isDone` accepts its result, a limit is reached or the signal is aborted. Returns the last
 * result in every case, so the caller decides what a timeout means. There is always at least one attempt.
 */
export async function pollUntil<T>(
  clock: Pick<Clock, "monotonicMs" | "sleep">,
  { intervalMs, maxIntervalMs = 0, timeoutMs = Infinity, maxAttempts = Infinity, signal, onWait }: PollOptions<T>,
  attempt: () => Promise<T>,
  isDone: (result: T) => boolean = Boolean,
): Promise<T> {
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  for (let attempts = 1; ; attempts += 1) {
    const startedMs = clock.monotonicMs();
    const result = await attempt();
    if (isDone(result) || attempts >= maxAttempts || clock.monotonicMs() >= deadlineMs) return result;
    onWait?.(result);
    await clock.sleep(choosePauseMs(clock.monotonicMs() - startedMs, intervalMs, maxIntervalMs), signal);
    if (signal?.aborted === true) return result;
  }
}
