/**
 * Creates a cache that keeps the most recent value for as long as the key stays the same. A call that throws is not
 * cached, and a NaN key never matches.
 */
export function createLastValueCache<T>(): (key: unknown, make: () => T) => T {
  let cached: { readonly key: unknown; readonly value: T } | undefined;
  return (key, make) => (cached !== undefined && cached.key === key ? cached : (cached = { key, value: make() })).value;
}

/**
 * Caches a function's result until the next microtask, so that all code that is ready to run now shares one call. The
 * events that made that code ready, such as a request or a process exit, happened before the call, so no caller can see
 * a stale result.
 */
export function memoizeForCurrentTick<T>(compute: () => T): () => T {
  let cached: { readonly value: T } | undefined;
  const forget = (): void => void (cached = undefined);
  return () => {
    if (cached === undefined) {
      cached = { value: compute() };
      queueMicrotask(forget);
    }
    return cached.value;
  };
}
