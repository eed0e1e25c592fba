/**
 * Runs every command that changes something: it shows the plan, asks, executes, follows and prints. A command only
 * describes its change, so no output format can ask a question without showing the plan.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { type NodeClient, createNodeClient } from "../client/client.ts";
import { requireUserConfirmation } from "./confirmation-prompt.ts";
import { followOperation } from "./follow.ts";
import { type ResponseBody, printJsonOrYaml, printResponseUnlessText } from "./print-response.ts";

/** What a plan or a result prints in each output format. */
export interface Printable {
  /** Whole lines for people, with control characters escaped. */
  readonly text: string;
  /** The node's response, which is the JSON or YAML output. */
  readonly response?: ResponseBody | undefined;
  /** The JSON or YAML output, if cctl assembles it. */
  readonly data?: object | undefined;
}

export interface ChangeOutcome extends Printable {
  /** The operation that the node has started. The text is printed once it has succeeded. */
  readonly follow?: { readonly client: NodeClient; readonly operation: string } | undefined;
  readonly exitCode?: number;
}

export interface ChangePlan extends Printable {
  /** The question, without its question mark. Undefined if there is nothing to do, or nothing at risk. */
  readonly question: string | undefined;
  /** What it means to decline, if that is not "nothing was changed". */
  readonly ifDeclined?: string;
  /** Why the plan cannot be executed. The plan is still shown, and a dry run fails too. */
  readonly error?: AppError | undefined;
}

export interface Change extends ChangePlan {
  readonly execute: () => Promise<Result<ChangeOutcome, AppError>>;
}

/** Shows a plan and asks for confirmation. With JSON or YAML output, the plan goes to standard error. */
export async function confirmPlan(context: CctlContext, plan: ChangePlan): Promise<Result<void, AppError>> {
  if (plan.text !== "") (context.output === "text" ? context.io.out : context.io.err)(plan.text);
  if (plan.error !== undefined) return err(plan.error);
  return plan.question === undefined ? ok(undefined) : requireUserConfirmation(context, plan.question, plan.ifDeclined);
}

/** Runs a planned change, or with `--dry-run` only prints its plan. Returns the exit code. */
export async function runChange(
  context: CctlContext,
  { flags }: Pick<ParsedArguments, "flags">,
  change: Change,
): Promise<Result<number, AppError>> {
  if (flags.has("dry-run") || change.error !== undefined) {
    printData(context, change);
    printText(context, change);
    return change.error === undefined ? ok(cctlExitCodes.done) : err(change.error);
  }
  const agreed = await confirmPlan(context, change);
  const outcome = agreed.ok ? await change.execute() : agreed;
  if (!outcome.ok) return outcome;
  const { follow, exitCode = cctlExitCodes.done } = outcome.value;
  printData(context, outcome.value);
  const followed = follow && (await followOperation(context, follow.client, follow.operation));
  if (followed?.ok === false) return followed;
  printText(context, outcome.value);
  return ok(exitCode);
}

export type NodeChangePlanner = (
  client: NodeClient,
  args: ParsedArguments,
  context: CctlContext,
) => Result<Change, AppError> | Promise<Result<Change, AppError>>;

/** Returns the `run` function of a command that changes the node in its first operand. */
export const changeNode =
  (plan: NodeChangePlanner): CctlCommand["run"] =>
  async (context, args) => {
    const client = await createNodeClient(context, args.positionals[0] ?? "");
    const change = client.ok ? await plan(client.value, args, context) : client;
    return change.ok ? runChange(context, args, change.value) : change;
  };

function printData(context: CctlContext, { response, data }: Printable): void {
  if (response !== undefined && response.body !== "") printResponseUnlessText(context, response);
  else if (data !== undefined && context.output !== "text") printJsonOrYaml(context, data);
}

function printText({ io, output }: CctlContext, { text }: Printable): void {
  if (output === "text" && text !== "") io.out(text);
}
