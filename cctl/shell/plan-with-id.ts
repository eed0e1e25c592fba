/** Plans a destructive operation whose plan has an ID. The node executes exactly that plan or nothing. */
import { type AppError, appError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { ParsedArguments, FlagSpec } from "../../lib/core/arguments.ts";
import type { ApiResponse, NodeClient } from "../client/client.ts";
import { formatEscapedLines } from "../output/printable.ts";
import type { Change } from "./change.ts";
import { describeOperation } from "./outcome.ts";

interface Plan {
  readonly steps: readonly { readonly title: string }[];
  readonly consequences: readonly string[];
  readonly confirmation: string;
}

interface PlanRequest<P> {
  readonly planned: Result<ApiResponse<P>, AppError>;
  readonly start: (confirmation: string) => Promise<Result<ApiResponse, AppError>>;
  readonly question: string;
  /** Returns the lines printed above the plan's steps. */
  readonly head: (plan: P) => readonly string[];
  /** Why the plan cannot be executed. */
  readonly error?: AppError | undefined;
}

export const dryRunAndPlanIdFlags: readonly FlagSpec[] = [
  { name: "dry-run", help: "Show the plan without executing it" },
  { name: "plan", value: "ID", help: "Run only if the plan still matches this ID from a dry run" },
];

export function describePlanWithId<P extends Plan>(
  client: NodeClient,
  { flags }: ParsedArguments,
  { planned, start, question, head, error }: PlanRequest<P>,
): Result<Change, AppError> {
  if (!planned.ok) return planned;
  const plan = planned.value.json;
  const id = flags.get("plan") ?? plan.confirmation;
  const steps = plan.steps.map(({ title }) => `- ${title}`);
  const outdated = appError("changed-in-between", `the plan is no longer ${id}, so the node would refuse it`);
  return ok({
    // A real run gets the node's own refusal.
    error: flags.has("dry-run") && id !== plan.confirmation ? outdated : error,
    text: formatEscapedLines([...head(plan), ...steps, ...plan.consequences, `plan ${plan.confirmation}`]),
    response: planned.value,
    question,
    execute: async () => describeOperation(client, await start(id)),
  });
}
