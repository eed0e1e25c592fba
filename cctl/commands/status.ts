/** `cctl status`: of one node, of several, or of all that are known here; once, or again and again. */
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

const everyMs = 2_000;

export const statusCommand: CctlCommand = {
  words: ["status"],
  operands: "[ADDR…]",
  summary: "what a node is, how it is, what it is doing; without a name, all that are known here",
  flags: [
    { name: "check", help: "exit 5 unless it is in service, healthy and in-sync; and of several, all of them alike" },
    { name: "watch", short: "w", help: "show it again every 2 s" },
  ],
  run: (context, given) => (given.flags.has("watch") ? watch(context, given) : once(context, given)),
};

async function once(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const seen = await survey(context, {
    names: given.positionals,
    onWarning: context.io.err,
    onSighting: (sighting, at, count) => show(context, sighting, at, count),
  });
  if (!seen.ok) return seen;
  if (context.io.signal.aborted) return fail("interrupted", "interrupted");
  if (seen.value.length === 0) return err(NONE_KNOWN);
  const differing = showDifferences(context, seen.value);
  const failure = failureOf(context, seen.value);
  if (failure !== undefined) return err(failure);
  const isGood = !given.flags.has("check") || (differing.length === 0 && nodesOf(seen.value).every(isAsWished));
  return ok(isGood ? exitStatus.done : exitStatus.notWished);
}

/** Goes on as long as any of them answers, or may come back. */
async function watch(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const { io, clock } = context;
  for (let round = 0; !io.signal.aborted; round += 1) {
    const seen = await survey(context, { names: given.positionals, ...(round === 0 && { onWarning: io.err }) });
    if (!seen.ok) return seen;
    if (io.signal.aborted) break;
    if (seen.value.length === 0) return err(NONE_KNOWN);
    if (io.isTerminal) io.out("\u001b[H\u001b[2J");
    else if (round > 0) separate(context);
    for (const [at, sighting] of seen.value.entries()) show(context, sighting, at, seen.value.length);
    showDifferences(context, seen.value);
    const failure = failureOf(context, seen.value);
    if (failure !== undefined) {
      if (seen.value.every(({ status }) => !status.ok && status.error.code !== "unreachable")) return err(failure);
      (context.output === "text" ? io.out : io.err)(`${printable(failure.message)}\n`);
    }
    await clock.sleep(everyMs, io.signal);
  }
  return ok(exitStatus.done);
}

/** Why a node that stands alone gave no status is the command's error, and is not shown here. */
function show(context: Context, { name, status, refusal }: Sighting, at: number, count: number): void {
  const { io, output, paint } = context;
  if (io.signal.aborted) return;
  if (at > 0 && (status.ok || output === "text")) separate(context);
  if (status.ok) {
    printAnswer<NodeAnswer>(context, status.value.answer, (node) => statusText(node, paint, name, count > 1));
  } else if (output === "text" && count > 1) io.out(absenceText(name, status.error, paint));
  else if (refusal !== undefined) io.out(refusal);
}

const separate = ({ io, output }: Context): void => io.out({ text: "\n", yaml: "---\n", json: "" }[output]);

const nodesOf = (seen: readonly Sighting[]): readonly NodeAnswer[] =>
  seen.flatMap(({ status }) => (status.ok ? [status.value.node] : []));

/** What only shows when they are seen together. */
function showDifferences(context: Context, seen: readonly Sighting[]): readonly string[] {
  const differing = clusterDifferences(nodesOf(seen));
  if (context.output === "text") for (const line of differing) context.io.out(`\n${line}\n`);
  return differing;
}

/** The first of them that gave no status decides the exit status. */
function failureOf({ output }: Context, seen: readonly Sighting[]): AppError | undefined {
  const absent = seen.flatMap(({ name, status }) => (status.ok ? [] : [{ name, error: status.error }]));
  const [first] = absent;
  if (first === undefined || seen.length === 1) return first?.error;
  return {
    code: first.error.code,
    message: `no status of ${absent.map(({ name }) => name).join(", ")} (${absent.length} of ${seen.length} nodes)`,
    details: output === "text" ? [] : absent.flatMap(({ error }) => formatError(error).split("\n")),
  };
}
