/** Starts a RAID 5 or 6 that the boot could not start, after saying what may be lost. */
import type { ArrayStartAnswer, StoppedArraysAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { agree } from "../client/agree.ts";
import { printAnswer, printValue } from "../client/answers.ts";
import type { Arguments } from "../cli/arguments.ts";
import { clientFor } from "../client/client.ts";
import { type CctlCommand, type Context, exitStatus } from "../cli/context.ts";
import { printable } from "../output/printable.ts";

export const arrayStartCommand: CctlCommand = {
  words: ["array", "start"],
  operands: "ADDR NAME",
  summary: "start a RAID 5 or 6 that lost power while degraded; says what may be lost, and asks",
  flags: [{ name: "dry-run", help: "only show the members, and what may be lost" }],
  run: start,
};

const asText = (lines: readonly string[]): string => lines.map((line) => `${printable(line)}\n`).join("");

async function start(context: Context, { positionals, flags }: Arguments): Promise<Result<number, AppError>> {
  const [node = "", name = ""] = positionals;
  const client = await clientFor(context, node);
  if (!client.ok) return client;
  const stopped = await client.value.get("/v1/arrays/stopped");
  if (!stopped.ok) return stopped;
  const array = (stopped.value.json as StoppedArraysAnswer).arrays.find((each) => each.name === name);
  if (array === undefined) {
    const hint = `cctl status ${node} shows its arrays`;
    return fail("not-stopped", `${client.value.label} has no RAID 5 or 6 '${name}' that waits to be started`, { hint });
  }
  (context.output === "text" ? context.io.out : context.io.err)(asText(array.explanation));
  if (array.start === "impossible") return fail("too-few-members", `array ${name} can't be started`);
  if (flags.has("dry-run")) {
    if (context.output !== "text") printValue(context, array);
    return ok(exitStatus.done);
  }
  const agreed = await agree(context, `start array ${name} on ${client.value.label}`);
  if (!agreed.ok) return agreed;
  const { confirmation } = array;
  const answer = await client.value.post(`/v1/arrays/${encodeURIComponent(name)}/start`, { confirmation });
  if (!answer.ok) return answer;
  const { message, next, problems } = answer.value.json as ArrayStartAnswer;
  printAnswer(context, answer.value, () => asText([message, next, ...problems.map((text) => `but: ${text}`)]));
  return ok(problems.length === 0 ? exitStatus.done : exitStatus.failed);
}
