/** The refusal that both cctl and the node give when they can reach a controller of the backed-up cluster. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { StaleController } from "../restore.ts";

/**
 * Refuses the restore while an old controller is running. With its old data it would continue as a second cluster with
 * the same keys and the same virtual IP.
 */
export function refuseIfStaleControllersReachable(reachable: readonly StaleController[]): Result<void, AppError> {
  if (reachable.length === 0) return ok(undefined);
  const names = reachable.map(({ name, address }) => `${name} (${address})`).join(", ");
  return fail(
    "former-answers",
    `the old cluster is still running: ${names} ${reachable.length > 1 ? "are" : "is"} reachable`,
    {
      hint: `shut down the old controllers first: ${reachable.map(({ address }) => `cctl shutdown ${address}`).join("; ")}`,
    },
  );
}
