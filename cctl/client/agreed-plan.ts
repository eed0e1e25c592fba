/** An operation that destroys: its plan is shown and agreed to, and the node carries out that very plan or nothing. */
import type { AppError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { agree } from "./agree.ts";
import { printAnswer } from "./answers.ts";
import type { Arguments, FlagSpec } from "../cli/arguments.ts";
import { clientFor } from "./client.ts";
import { type Context, exitStatus } from "../cli/context.ts";
import { followOperation } from "./follow.ts";
import { printable } from "../output/printable.ts";

interface Plan {
  readonly steps: readonly { readonly title: string }[];
  readonly consequences: readonly string[];
  readonly confirmation: string;
  readonly operation?: string;
}

interface Asked<P> {
  readonly path: string;
  readonly body: object;
  /** The name of the node follows it. */
  readonly question: string;
  /** What stands above the steps. */
  readonly head: (plan: P) => readonly string[];
}

export const planFlags: readonly FlagSpec[] = [
  { name: "dry-run", help: "show the plan and stop" },
  { name: "plan", value: "ID", help: "only if the plan still is the one that a dry run showed with this id" },
];

export async function runAgreedPlan<P extends Plan>(
  context: Context,
  { positionals, flags }: Arguments,
  { path, body, question, head }: Asked<P>,
): Promise<Result<number, AppError>> {
  const asText = (plan: P): string =>
    [...head(plan), ...plan.steps.map(({ title }) => `- ${title}`), ...plan.consequences, `plan ${plan.confirmation}`]
      .map((line) => `${printable(line)}\n`)
      .join("");
  const client = await clientFor(context, positionals[0] ?? "");
  if (!client.ok) return client;
  const planned = await client.value.post(`${path}?dryRun=true`, body);
  if (!planned.ok) return planned;
  if (flags.has("dry-run")) {
    printAnswer(context, planned.value, asText);
    return ok(exitStatus.done);
  }
  const plan = planned.value.json as P;
  (context.output === "text" ? context.io.out : context.io.err)(asText(plan));
  const agreed = await agree(context, `${question} ${client.value.label}`);
  if (!agreed.ok) return agreed;
  const begun = await client.value.post(path, { ...body, confirmation: flags.get("plan") ?? plan.confirmation });
  if (!begun.ok) return begun;
  printAnswer(context, begun.value, () => "");
  const followed = await followOperation(context, client.value, (begun.value.json as P).operation ?? "");
  if (!followed.ok) return followed;
  if (context.output === "text") context.io.out("done\n");
  return ok(exitStatus.done);
}
