/** The commands that only look. */
import { type AppError, fail } from "../kit/app-error.ts";
import { type Result, ok } from "../kit/result.ts";
import type { DiskAnswer, HealthAnswer, NodeAnswer, ServiceAnswer } from "../contract/wire.ts";
import { printAnswer } from "./answers.ts";
import type { Arguments } from "./arguments.ts";
import { clientFor } from "./client.ts";
import { type CctlCommand, type Context, exitStatus } from "./context.ts";
import { printable } from "./printable.ts";
import { disksText, servicesText } from "./text/lists.ts";
import { clusterDifferences, isAsWished, statusText } from "./text/status.ts";

const everyMs = 2_000;

export const readingCommands: readonly CctlCommand[] = [
  {
    words: ["status"],
    operands: "ADDR…",
    summary: "what the node is, how it is, what it is doing; of several, whether they say the same of their cluster",
    flags: [
      { name: "check", help: "exit 5 unless it is in service, healthy and in-sync; and of several, all of them alike" },
      { name: "watch", help: "show it again every 2 s" },
    ],
    run: (context, given) => (given.positionals.length > 1 ? statuses(context, given) : status(context, given)),
  },
  {
    words: ["health"],
    operands: "ADDR",
    summary: "one word: exit 5 unless it is healthy, with what is wrong on standard error",
    flags: [],
    run: health,
  },
  {
    words: ["services"],
    operands: "ADDR",
    summary: "the units that matter",
    flags: [],
    run: (context, given) =>
      show<{ readonly services: readonly ServiceAnswer[] }>(context, given, "/v1/services", ({ services }) =>
        servicesText(services),
      ),
  },
  {
    words: ["disks"],
    operands: "ADDR",
    summary: "every disk, and why it could or couldn't be used",
    flags: [],
    run: (context, given) =>
      show<{ readonly disks: readonly DiskAnswer[] }>(context, given, "/v1/disks", ({ disks }) => disksText(disks)),
  },
];

async function show<T>(
  context: Context,
  given: Arguments,
  path: string,
  toText: (body: T) => string,
): Promise<Result<number, AppError>> {
  const client = await clientFor(context, given.positionals[0] ?? "");
  if (!client.ok) return client;
  const answer = await client.value.get(path);
  if (!answer.ok) return answer;
  printAnswer(context, answer.value, toText);
  return ok(exitStatus.done);
}

/** Shows the node's verdict, or its status where its release has no verdict. */
async function health(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const client = await clientFor(context, given.positionals[0] ?? "");
  if (!client.ok) return client;
  const answer = await client.value.get("/v1/health?verdict=true");
  if (!answer.ok) return answer;
  const { status: word, verdict = "healthy", problems = [] } = answer.value.json as HealthAnswer;
  printAnswer<HealthAnswer>(context, answer.value, () => `${printable(verdict === "healthy" ? word : verdict)}\n`);
  if (context.output === "text") for (const problem of problems) context.io.err(`${printable(problem)}\n`);
  return ok(verdict === "healthy" && word !== "degraded" ? exitStatus.done : exitStatus.notWished);
}

async function status(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const client = await clientFor(context, given.positionals[0] ?? "");
  if (!client.ok) return client;
  const isWatching = given.flags.has("watch");
  const { io, clock } = context;
  for (;;) {
    const answer = await client.value.get("/v1/node");
    if (isWatching && io.isTerminal) io.out("\u001b[H\u001b[2J");
    if (!answer.ok && (!isWatching || answer.error.code !== "unreachable")) return answer;
    if (answer.ok) printAnswer<NodeAnswer>(context, answer.value, (node) => statusText(node, context.paint));
    else io.out(`${answer.error.message}\n`);
    if (!isWatching && answer.ok) {
      const isGood = !given.flags.has("check") || isAsWished(answer.value.json as NodeAnswer);
      return ok(isGood ? exitStatus.done : exitStatus.notWished);
    }
    await clock.sleep(everyMs, io.signal);
    if (io.signal.aborted) return ok(exitStatus.done);
  }
}

/** Each node's own; then what only shows when they are seen together. */
async function statuses(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  if (given.flags.has("watch")) return fail("usage", "status --watch watches one node");
  const nodes: NodeAnswer[] = [];
  for (const address of given.positionals) {
    const client = await clientFor(context, address);
    if (!client.ok) return client;
    const answer = await client.value.get("/v1/node");
    if (!answer.ok) return answer;
    if (context.output === "text" && nodes.length > 0) context.io.out("\n");
    printAnswer<NodeAnswer>(context, answer.value, (node) => statusText(node, context.paint));
    nodes.push(answer.value.json as NodeAnswer);
  }
  const differing = clusterDifferences(nodes);
  if (context.output === "text") for (const line of differing) context.io.out(`\n${line}\n`);
  const isGood = !given.flags.has("check") || (differing.length === 0 && nodes.every(isAsWished));
  return ok(isGood ? exitStatus.done : exitStatus.notWished);
}
