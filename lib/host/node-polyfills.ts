/**
 * Adds the built-ins that cctl uses and Node 20 lacks. test/architecture.test.ts rejects those that are not added here.
 */

function groupBy<T, K>(items: Iterable<T>, keyOf: (item: T, index: number) => K): Map<K, T[]> {
  const groups = new Map<K, T[]>();
  for (const [index, item] of [...items].entries()) {
    const key = keyOf(item, index);
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [item]);
    else group.push(item);
  }
  return groups;
}

function withResolvers<T>(): PromiseWithResolvers<T> {
  let resolvers: Omit<PromiseWithResolvers<T>, "promise"> | undefined;
  const promise = new Promise<T>((resolve, reject) => (resolvers = { resolve, reject }));
  return { ...resolvers, promise } as PromiseWithResolvers<T>;
}

/** Does nothing on Bun and on Node 22 or later. */
export function installNodePolyfills(): void {
  if (typeof Promise.withResolvers === "function") return;
  Object.assign(Promise, { withResolvers });
  Object.assign(Map, { groupBy });
  // Before 20.19.3, Node warns that X25519 is experimental when it opens a backup. Debian 13 has 20.19.2.
  process.removeAllListeners("warning");
}
