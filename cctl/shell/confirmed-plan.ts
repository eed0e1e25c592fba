/**
 * Runs a destructive operation. The operator sees and confirms its plan, and the node executes exactly that plan or
 * nothing.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { requireUserConfirmation } from "./confirmation-prompt.ts";
import { printResponse } from "./print-response.ts";
import type { ParsedArguments, FlagSpec } from "../../lib/core/arguments.ts";
import { createNodeClient, type ApiResponse, type NodeClient } from "../client/client.ts";
import { type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { followOperation } from "./follow.ts";
import { escapeControlChars } from "../output/printable.ts";

interface Plan {
  readonly steps: readonly { readonly title: string }[];
  readonly consequences: readonly string[];
  readonly confirmation: string;
  readonly operation?: string;
}

type PlanResponse<P> = Promise<Result<ApiResponse<P>, AppError>>;

interface PlanRequest<P> {
  readonly requestPlan: (client: NodeClient) => PlanResponse<P>;
  readonly execute: (client: NodeClient, confirmation: string) => PlanResponse<P>;
  /** The confirmation question. The node's name is appended to it. */
  readonly question: string;
  /** Returns the lines printed above the plan's steps. */
  readonly head: (plan: P) => readonly string[];
}

export const dryRunAndPlanIdFlags: readonly FlagSpec[] = [
  { name: "dry-run", help: "Show the plan without executing it" },
  { name: "plan", value: "ID", help: "Run only if the plan still matches this ID from a dry run" },
];

export async function confirmAndRunPlan<P extends Plan>(
  context: CctlContext,
  { positionals, flags }: ParsedArguments,
  { requestPlan, execute, question, head }: PlanRequest<P>,
): Promise<Result<number, AppError>> {
  const formatPlan = (plan: P): string =>
    [...head(plan), ...plan.steps.map(({ title }) => `- ${title}`), ...plan.consequences, `plan ${plan.confirmation}`]
      .map((line) => `${escapeControlChars(line)}\n`)
      .join("");
  const client = await createNodeClient(context, positionals[0] ?? "");
  if (!client.ok) return client;
  const planned = await requestPlan(client.value);
  if (!planned.ok) return planned;
  if (flags.has("dry-run")) {
    printResponse(context, planned.value, formatPlan);
    return ok(cctlExitCodes.done);
  }
  const plan = planned.value.json;
  (context.output === "text" ? context.io.out : context.io.err)(formatPlan(plan));
  const agreed = await requireUserConfirmation(context, `${question} ${client.value.label}`);
  if (!agreed.ok) return agreed;
  const started = await execute(client.value, flags.get("plan") ?? plan.confirmation);
  if (!started.ok) return started;
  printResponse(context, started.value, () => "");
  const followed = await followOperation(context, client.value, started.value.json.operation ?? "");
  if (!followed.ok) return followed;
  if (context.output === "text") context.io.out("done\n");
  return ok(cctlExitCodes.done);
}
