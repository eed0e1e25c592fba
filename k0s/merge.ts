export type PlainMap = Record<string, unknown>;

export const isMap = (value: unknown): value is PlainMap =>
  typeof value === "object" && value !== null && !Array.isArray(value);

/**
 * Merges `k0s.patch` into a config. Maps merge by key, and any other value (list, scalar or null) replaces the existing
 * one.
 */
export function deepMergeK0sConfig(target: unknown, patch: unknown): unknown {
  if (!isMap(target) || !isMap(patch)) return patch;
  const merged = new Map(Object.entries(target));
  for (const [key, value] of Object.entries(patch)) {
    merged.set(key, merged.has(key) ? deepMergeK0sConfig(merged.get(key), value) : value);
  }
  // Object.fromEntries defines own properties, so a `__proto__` key cannot change the prototype.
  return Object.fromEntries(merged);
}
