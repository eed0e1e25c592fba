import { ok, type Result } from "../../../lib/core/result.ts";

/** One after another, until one fails. */
export async function inTurn<E>(
  works: readonly (() => Result<unknown, E> | Promise<Result<unknown, E>>)[],
): Promise<Result<void, E>> {
  for (const work of works) {
    const done = await work();
    if (!done.ok) return done;
  }
  return ok(undefined);
}
