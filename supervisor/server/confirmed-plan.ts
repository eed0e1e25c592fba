/** Starts a destructive operation, but only if the client confirms the same plan that a dry run showed. */
import type { OperationStartResult } from "../../state/runner.ts";
import type { SuccessResponse } from "./response.ts";
import { jsonResponse, problem, type ErrorResponse } from "./problem.ts";

export function startIfPlanConfirmed<Plan extends { readonly confirmation: string; readonly status: string }>(
  plan: Plan,
  confirmation: string | undefined,
  status: Plan["status"],
  start: () => OperationStartResult,
): SuccessResponse<202, Plan> | ErrorResponse {
  if (confirmation !== plan.confirmation) {
    const error = "the plan differs from the one you confirmed, so nothing was changed; review the plan again";
    return problem(409, error, { reason: "changed-in-between" });
  }
  const started = start();
  const { operation } = started;
  if (started.kind === "busy") return problem(409, started.message, { reason: "busy", operation });
  // The database failed, or was closed because the daemon is stopping. The next daemon recovers the operation.
  started.ended.catch((thrown: unknown) => void process.stderr.write(`operation ${operation}: ${String(thrown)}\n`));
  return jsonResponse(202, { ...plan, status, operation });
}
