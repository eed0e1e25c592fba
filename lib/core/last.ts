/** The last answer stays for as long as the question has the same key. What throws is not remembered, and NaN is like no key. */
export function last<T>(): (key: unknown, make: () => T) => T {
  let known: { readonly key: unknown; readonly value: T } | undefined;
  return (key, make) => (known !== undefined && known.key === key ? known : (known = { key, value: make() })).value;
}

/**
 * Asks once for all the code that is ready to run now. Whatever has made that code ready, a request or a program's end, came before
 * the answer, so none of it can tell that it has not asked by itself.
 */
export function forNow<T>(ask: () => T): () => T {
  let known: { readonly value: T } | undefined;
  const forget = (): void => void (known = undefined);
  return () => {
    if (known === undefined) {
      known = { value: ask() };
      queueMicrotask(forget);
    }
    return known.value;
  };
}
