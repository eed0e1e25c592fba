import { type AppError, fail } from "../lib/core/app-error.ts";
import { ok, type Result } from "../lib/core/result.ts";
import type { NodeStateStore } from "../state/open.ts";

/** Runs `work` in one database transaction, and returns a database failure as an error instead of throwing. */
export function runStateTransaction(
  state: Pick<NodeStateStore, "transaction">,
  work: () => void,
): Result<void, AppError> {
  try {
    state.transaction(work);
    return ok(undefined);
  } catch (error) {
    return fail(
      "state",
      `failed to write to the state database: ${error instanceof Error ? error.message : "unknown"}`,
    );
  }
}
