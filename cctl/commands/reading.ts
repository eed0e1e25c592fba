/** The simple read-only commands: `cctl health`, `cctl services` and `cctl disks`. */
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
    run: (context, args) =>
      fetchAndPrint<{ readonly services: readonly ServiceAnswer[] }>(context, args, "/v1/services", ({ services }) =>
        servicesText(services),
      ),
  },
  {
    words: ["disks"],
    operands: "ADDR",
    summary: "every disk, and why it could or couldn't be used",
    flags: [],
    run: (context, args) =>
      fetchAndPrint<{ readonly disks: readonly DiskAnswer[] }>(context, args, "/v1/disks", ({ disks }) =>
        disksText(disks),
      ),
  },
];

async function fetchAndPrint<T>(
  context: Context,
  args: Arguments,
  path: string,
  toText: (body: T) => string,
): Promise<Result<number, AppError>> {
  const client = await clientFor(context, args.positionals[0] ?? "");
  if (!client.ok) return client;
  const response = await client.value.get(path);
  if (!response.ok) return response;
  printAnswer(context, response.value, toText);
  return ok(exitStatus.done);
}

/** Shows the node's verdict, or its status where its release has no verdict. */
async function health(context: Context, args: Arguments): Promise<Result<number, AppError>> {
  const client = await clientFor(context, args.positionals[0] ?? "");
  if (!client.ok) return client;
  const response = await client.value.get("/v1/health?verdict=true");
  if (!response.ok) return response;
  const { status: apiStatus, verdict = "healthy", problems = [] } = response.value.json as HealthAnswer;
  printAnswer<HealthAnswer>(
    context,
    response.value,
    () => `${printable(verdict === "healthy" ? apiStatus : verdict)}\n`,
  );
  if (context.output === "text") for (const problem of problems) context.io.err(`${printable(problem)}\n`);
  return ok(verdict === "healthy" && apiStatus !== "degraded" ? exitStatus.done : exitStatus.notWished);
}
