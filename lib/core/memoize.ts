/**
 * Creates a cache that keeps the most recent value for as long as the key stays the same. A call that throws is not
 * cached, and a NaN key never matches.
 */
export function createLastValueCache<T>(): (key: unknown, make: () => T) => T {
  let cached: { readonly key: unknown; readonly value: T } | undefined;
  return (key, make) => (cached !== undefined && cached.key === key ? cached : (cached = { key, value: make() })).value;
}
