import { ok, type Result } from "../../../lib/core/result.ts";

/** Runs the tasks one after another and stops at the first failure. */
export async function runInSequence<E>(
  tasks: readonly (() => Result<unknown, E> | Promise<Result<unknown, E>>)[],
): Promise<Result<void, E>> {
  for (const task of tasks) {
    const result = await task();
    if (!result.ok) return result;
  }
  return ok(undefined);
}
