/** Implements `cctl status` for one, several or all known nodes, either once or repeatedly with `--watch`. */
import type { NodeAnswer } from "../../api/wire.ts";
import { type AppError, fail, formatError } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { printAnswer } from "../client/answers.ts";
import type { Arguments } from "../cli/arguments.ts";
import { type CctlCommand, type Context, exitStatus } from "../cli/context.ts";
import { NONE_KNOWN } from "../store/pins.ts";
import { printable } from "../output/printable.ts";
import { type Sighting, survey } from "../client/survey.ts";
import { absenceText, clusterDifferences, isAsWished, statusText } from "../output/status.ts";

const watchIntervalMs = 2_000;

export const statusCommand: CctlCommand = {
  words: ["status"],
  operands: "[ADDR…]",
  summary: "what a node is, how it is, what it is doing; without a name, all that are known here",
  flags: [
    { name: "check", help: "exit 5 unless it is in service, healthy and in-sync; and of several, all of them alike" },
    { name: "watch", short: "w", help: "show it again every 2 s" },
  ],
  run: (context, args) => (args.flags.has("watch") ? watch(context, args) : showOnce(context, args)),
};

async function showOnce(context: Context, args: Arguments): Promise<Result<number, AppError>> {
  const results = await survey(context, {
    names: args.positionals,
    onWarning: context.io.err,
    onSighting: (nodeResult, at, count) => printNodeStatus(context, nodeResult, at, count),
  });
  if (!results.ok) return results;
  if (context.io.signal.aborted) return fail("interrupted", "interrupted");
  if (results.value.length === 0) return err(NONE_KNOWN);
  const differences = showDifferences(context, results.value);
  const failure = summarizeFailures(context, results.value);
  if (failure !== undefined) return err(failure);
  const isGood =
    !args.flags.has("check") || (differences.length === 0 && reachableNodes(results.value).every(isAsWished));
  return ok(isGood ? exitStatus.done : exitStatus.notWished);
}

/** Repeats the status for as long as any node responds or may become reachable again. */
async function watch(context: Context, args: Arguments): Promise<Result<number, AppError>> {
  const { io, clock } = context;
  for (let round = 0; !io.signal.aborted; round += 1) {
    const results = await survey(context, { names: args.positionals, ...(round === 0 && { onWarning: io.err }) });
    if (!results.ok) return results;
    if (io.signal.aborted) break;
    if (results.value.length === 0) return err(NONE_KNOWN);
    if (io.isTerminal) io.out("\u001b[H\u001b[2J");
    else if (round > 0) printSeparator(context);
    for (const [at, nodeResult] of results.value.entries())
      printNodeStatus(context, nodeResult, at, results.value.length);
    showDifferences(context, results.value);
    const failure = summarizeFailures(context, results.value);
    if (failure !== undefined) {
      if (results.value.every(({ status }) => !status.ok && status.error.code !== "unreachable")) return err(failure);
      (context.output === "text" ? io.out : io.err)(`${printable(failure.message)}\n`);
    }
    await clock.sleep(watchIntervalMs, io.signal);
  }
  return ok(exitStatus.done);
}

/**
 * Prints one node's status. If only one node was queried, its failure becomes the command's error and is not printed
 * here.
 */
function printNodeStatus(context: Context, { name, status, refusal }: Sighting, at: number, count: number): void {
  const { io, output, paint } = context;
  if (io.signal.aborted) return;
  if (at > 0 && (status.ok || output === "text")) printSeparator(context);
  if (status.ok) {
    printAnswer<NodeAnswer>(context, status.value.answer, (node) => statusText(node, paint, name, count > 1));
  } else if (output === "text" && count > 1) io.out(absenceText(name, status.error, paint));
  else if (refusal !== undefined) io.out(refusal);
}

const printSeparator = ({ io, output }: Context): void => io.out({ text: "\n", yaml: "---\n", json: "" }[output]);

const reachableNodes = (results: readonly Sighting[]): readonly NodeAnswer[] =>
  results.flatMap(({ status }) => (status.ok ? [status.value.node] : []));

/** Prints and returns the differences that appear only when the nodes are compared with each other. */
function showDifferences(context: Context, results: readonly Sighting[]): readonly string[] {
  const differences = clusterDifferences(reachableNodes(results));
  if (context.output === "text") for (const line of differences) context.io.out(`\n${line}\n`);
  return differences;
}

/** Returns an error if any node gave no status. The first such node determines the exit status. */
function summarizeFailures({ output }: Context, results: readonly Sighting[]): AppError | undefined {
  const failed = results.flatMap(({ name, status }) => (status.ok ? [] : [{ name, error: status.error }]));
  const [first] = failed;
  if (first === undefined || results.length === 1) return first?.error;
  return {
    code: first.error.code,
    message: `no status of ${failed.map(({ name }) => name).join(", ")} (${failed.length} of ${results.length} nodes)`,
    details: output === "text" ? [] : failed.flatMap(({ error }) => formatError(error).split("\n")),
  };
}
