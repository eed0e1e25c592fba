import type { ApiServices } from "./services.ts";

const queues = new WeakMap<ApiServices, Promise<unknown>>();

/**
 * Runs claims and first-boot documents one at a time. Each writes a file and a record that must not be mixed with
 * another's, so a change must check its preconditions inside `change`.
 */
export function runApiChangeExclusively<T>(services: ApiServices, change: () => Promise<T>): Promise<T> {
  const result = (queues.get(services) ?? Promise.resolve()).then(change);
  queues.set(
    services,
    result.catch(() => undefined),
  );
  return result;
}
