import type { Result } from "../../lib/core/result.ts";

/** Returns the value of a result that a test expects to succeed. Otherwise it throws, with the whole error. */
export function unwrap<T>(result: Result<T, unknown>): T {
  if (!result.ok) throw new Error(JSON.stringify(result.error));
  return result.value;
}
