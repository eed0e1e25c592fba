/** Gives a command that failed its JSON or YAML output. */
import { type AppError, flattenError } from "../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import type { Result } from "../../lib/core/result.ts";
import { type CctlCommand, type CctlContext, clusterFileFlag } from "../cli/context.ts";
import { requiredClusterFileFlag } from "../cli/required-cluster-file.ts";
import { printJsonOrYaml, printRefusalUnlessText } from "./print-response.ts";

/** Returns the `error` field of an object that cctl prints. */
export function toErrorJson(error: AppError): Omit<AppError, "cause" | "refusal"> {
  const { refusal: _, ...json } = flattenError(error);
  return json;
}

const hasClusterFile = (command: CctlCommand, args: ParsedArguments): boolean =>
  command.flags.includes(requiredClusterFileFlag) ||
  (command.flags.includes(clusterFileFlag) &&
    (args.flags.has("file") || args.positionals.some((operand) => /\.ya?ml$/.test(operand))));

/**
 * Runs a command, and prints the node's response if that refused it. A run with a cluster file prints one object, so it
 * gets an object with the error if it failed before it had printed its own.
 */
export async function runAndPrintFailure(
  context: CctlContext,
  command: CctlCommand,
  args: ParsedArguments,
): Promise<Result<number, AppError>> {
  if (context.output === "text") return command.run(context, args);
  let hasPrinted = false;
  const out = (text: string): void => {
    hasPrinted ||= text !== "";
    context.io.out(text);
  };
  const result = await command.run({ ...context, io: { ...context.io, out } }, args);
  if (result.ok) return result;
  if (!hasClusterFile(command, args)) printRefusalUnlessText(context, result.error);
  else if (!hasPrinted)
    printJsonOrYaml(context, { status: "failed", error: toErrorJson(result.error), changes: [], machines: [] });
  return result;
}
