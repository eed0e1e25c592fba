/**
 * Runs every command that changes something: it shows the plan, asks, executes, follows and prints. A command only
 * describes its change, so no output format can ask a question without showing the plan.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { type NodeClient, createNodeClient } from "../client/client.ts";
import { type TypedConfirmation, requireTypedWord, requireUserConfirmation } from "./confirmation-prompt.ts";
import { followOperation } from "./follow.ts";
import { type ResponseBody, printJsonOrYaml, printResponseUnlessText, printIfText } from "./print-response.ts";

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
  /** What the command still waits for or reports after it has printed this outcome. */
  readonly finish?: () => Promise<Result<unknown, AppError>>;
  readonly exitCode?: number;
}

export interface ChangePlan extends Printable {
  /** The question, without its question mark. Undefined if there is nothing to do, or nothing at risk. */
  readonly question: string | undefined;
  readonly typed?: TypedConfirmation;
  /** Whole lines that go to standard error before the question, in every output format. */
  readonly warning?: string;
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
  if (plan.warning !== undefined) context.io.err(plan.warning);
  if (plan.question === undefined) return ok(undefined);
  return plan.typed === undefined
    ? requireUserConfirmation(context, plan.question, plan.ifDeclined)
    : requireTypedWord(context, plan.question, plan.typed);
}

/** Runs a planned change, or with `--dry-run` only prints its plan. Returns the exit code. */
export async function runChange(
  context: CctlContext,
  { flags }: Pick<ParsedArguments, "flags">,
  change: Change,
): Promise<Result<number, AppError>> {
  if (flags.has("dry-run") || change.error !== undefined) {
    printData(context, change);
    printIfText(context, change.text);
    if (change.error !== undefined) return err(change.error);
    const { typed } = change;
    return typed?.given === undefined || typed.given.trim() === typed.word
      ? ok(cctlExitCodes.done)
      : err(typed.ifDifferent);
  }
  const agreed = await confirmPlan(context, change);
  return agreed.ok ? printOutcome(context, await change.execute()) : agreed;
}

/** Prints an outcome and follows it to its end. Returns the exit code. */
export async function printOutcome(
  context: CctlContext,
  outcome: Result<ChangeOutcome, AppError>,
): Promise<Result<number, AppError>> {
  if (!outcome.ok) return outcome;
  const { follow, finish, exitCode = cctlExitCodes.done } = outcome.value;
  printData(context, outcome.value);
  const followed = follow && (await followOperation(context, follow.client, follow.operation));
  if (followed?.ok === false) return followed;
  if (context.output === "text") printIfText(context, outcome.value.text);
  const finished = await finish?.();
  return finished?.ok === false ? finished : ok(exitCode);
}

/** Describes a change that puts nothing at risk, and so has no plan. */
export const withoutQuestion = (execute: Change["execute"]): Result<Change, never> =>
  ok({ text: "", question: undefined, execute });

export type NodeChangePlanner = (
  client: NodeClient,
  args: ParsedArguments,
  context: CctlContext,
) => Result<Change, AppError> | Promise<Result<Change, AppError>>;

/** Returns the `run` function of a command that changes the node in its first operand. */
export const changeNode =
  (plan: NodeChangePlanner): CctlCommand["run"] =>
  (context, args) =>
    runNodeChange(context, args, plan);

/** Does the work of `changeNode`, for a command that checks its arguments first. */
export async function runNodeChange(
  context: CctlContext,
  args: ParsedArguments,
  plan: NodeChangePlanner,
): Promise<Result<number, AppError>> {
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  const change = client.ok ? await plan(client.value, args, context) : client;
  return change.ok ? runChange(context, args, change.value) : change;
}

function printData(context: CctlContext, { response, data }: Printable): void {
  if (response !== undefined && response.body !== "") printResponseUnlessText(context, response);
  else if (data !== undefined && context.output !== "text") printJsonOrYaml(context, data);
}
