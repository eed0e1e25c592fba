/** An operation that destroys begins only for the plan that a dry run has shown. */
import type { Begun } from "../../state/runner.ts";
import type { Answer } from "./outgoing.ts";
import { json, problem, type Problem } from "./problem.ts";

export function beginAgreed<Plan extends { readonly confirmation: string; readonly status: string }>(
  answer: Plan,
  confirmation: string | undefined,
  status: Plan["status"],
  begin: () => Begun,
): Answer<202, Plan> | Problem {
  if (confirmation !== answer.confirmation) {
    const error = "this is not the plan that was agreed to, and nothing was changed; look at the plan again";
    return problem(409, error, { reason: "changed-in-between" });
  }
  const begun = begin();
  const { operation } = begun;
  if (begun.kind === "busy") return problem(409, begun.message, { reason: "busy", operation });
  // The database is gone, or closed under a daemon that ends: the next one sees to the operation.
  begun.ended.catch((thrown: unknown) => void process.stderr.write(`operation ${operation}: ${String(thrown)}\n`));
  return json(202, { ...answer, status, operation });
}
