/** The node's clock beside one's own, and setting it where no time server does. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { TimeAnswer } from "../../api/wire.ts";
import { agree } from "../client/agree.ts";
import { printAnswer } from "../client/answers.ts";
import type { Arguments } from "../cli/arguments.ts";
import { clientFor } from "../client/client.ts";
import { type CctlCommand, type Context, exitStatus } from "../cli/context.ts";
import { printable } from "../output/printable.ts";

export const timeCommands: readonly CctlCommand[] = [
  {
    words: ["time", "set"],
    operands: "ADDR [TIME]",
    summary: "set the node's clock, where no time server does: to this machine's time, or to 2026-01-31T12:00:00Z",
    flags: [],
    run: setTime,
  },
  {
    words: ["time"],
    operands: "ADDR",
    summary: "what the node's clock says, and this machine's",
    flags: [],
    run: showTime,
  },
];

const iso = (ms: number): string => new Date(ms).toISOString().replace(/\.\d+Z$/, "Z");

async function showTime(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const client = await clientFor(context, given.positionals[0] ?? "");
  if (!client.ok) return client;
  const answer = await client.value.get("/v1/time");
  if (!answer.ok) return answer;
  printAnswer<TimeAnswer>(context, answer.value, ({ now, synchronized }) => {
    const keeper = synchronized ? "kept by a time server" : "no time server keeps it";
    return `node  ${printable(now).replace(/\.\d+Z$/, "Z")}, ${keeper}\nhere  ${iso(context.clock.nowMs())}\n`;
  });
  return ok(exitStatus.done);
}

async function setTime(context: Context, given: Arguments): Promise<Result<number, AppError>> {
  const [node = "", text] = given.positionals;
  const wanted = text === undefined ? undefined : timeOf(text);
  if (text !== undefined && wanted === undefined) {
    return fail("usage", `'${text}' is no time: wanted 2026-01-31T12:00:00Z, or none for this machine's`);
  }
  const client = await clientFor(context, node);
  if (!client.ok) return client;
  const before = await client.value.get("/v1/time");
  if (!before.ok) return before;
  const { now } = before.value.json as TimeAnswer;
  const to = (): string => iso(wanted ?? context.clock.nowMs());
  const agreed = await agree(context, `Set the clock of ${client.value.label} from ${now} to ${to()}`);
  if (!agreed.ok) return agreed;
  const answer = await client.value.post("/v1/time", { time: to() });
  if (!answer.ok) return answer;
  printAnswer<TimeAnswer>(context, answer.value, (set) => `its clock says ${printable(set.now)}\n`);
  return ok(exitStatus.done);
}

/** With its zone: whoever types a time has his own in mind, and the node has another. */
function timeOf(text: string): number | undefined {
  const at = /^\d{4}-\d{2}-\d{2}T\d{2}:\d{2}(:\d{2}(\.\d+)?)?(Z|[+-]\d{2}:\d{2})$/.test(text)
    ? Date.parse(text)
    : Number.NaN;
  return Number.isNaN(at) ? undefined : at;
}
