/** The last answer stays for as long as the question has the same key. What throws is not remembered, and NaN is like no key. */
export function last<T>(): (key: unknown, make: () => T) => T {
  let known: { readonly key: unknown; readonly value: T } | undefined;
  return (key, make) => (known !== undefined && known.key === key ? known : (known = { key, value: make() })).value;
}
