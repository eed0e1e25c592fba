/** The commands that only look. */
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { DiskAnswer, HealthAnswer, ServiceAnswer } from "../../api/wire.ts";
import { printAnswer } from "../client/answers.ts";
import type { Arguments } from "../cli/arguments.ts";
import { clientFor } from "../client/client.ts";
import { type CctlCommand, type Context, exitStatus } from "../cli/context.ts";
import { printable } from "../output/printable.ts";
import { disksText, servicesText } from "../output/lists.ts";

export const readingCommands: readonly CctlCommand[] = [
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
