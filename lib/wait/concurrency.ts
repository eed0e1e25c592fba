/** Runs a task as soon as fewer than the limit are running. Tasks start in the order they were submitted. */
export type ConcurrencyLimiter = <T>(task: () => Promise<T>) => Promise<T>;

export function createConcurrencyLimiter(limit: number): ConcurrencyLimiter {
  const waiting: (() => void)[] = [];
  let running = 0;
  return async (task) => {
    if (running < limit) running += 1;
    else await new Promise<void>((resolve) => waiting.push(resolve));
    try {
      return await task();
    } finally {
      // The slot passes directly to the next task, so that a new one cannot take it in between.
      const next = waiting.shift();
      if (next === undefined) running -= 1;
      else next();
    }
  };
}

/**
 * Wraps a probe so that its runs never overlap. All calls that arrive during a run share the next one, which gets the
 * newest arguments. No caller gets a result from before its call, and no backlog builds up behind a slow run.
 */
export function withoutOverlap<Args extends readonly unknown[], T>(
  probe: (...args: Args) => Promise<T>,
): (...args: Args) => Promise<T> {
  let running: Promise<T> | undefined;
  let next: Promise<T> | undefined;
  let newestArgs: Args;
  const start = (): Promise<T> => {
    next = undefined;
    return (running = probe(...newestArgs).finally(() => (running = undefined)));
  };
  return (...args) => {
    newestArgs = args;
    return next ?? (running === undefined ? start() : (next = running.then(start, start)));
  };
}
