/** The commands that read what a node wrote down, line by line: its events, its audit and its journal. */
import { type AppError, fail } from "../kit/app-error.ts";
import { type Result, ok } from "../kit/result.ts";
import type { AuditLine, EventsLine, LogLine } from "../contract/wire.ts";
import { printLine } from "./answers.ts";
import type { Arguments, FlagSpec } from "./arguments.ts";
import { clientFor } from "./client.ts";
import { type CctlCommand, type Context, exitStatus } from "./context.ts";
import { auditLine, eventLine, logLine } from "./text/lists.ts";

const follow: FlagSpec = { name: "follow", short: "f", help: "go on as more comes" };
const since: FlagSpec = {
  name: "since",
  value: "WHEN",
  help: "15m, 2h, a time as 2026-01-31T12:00:00Z; for events and audit also the number of an entry",
};

export const logCommands: readonly CctlCommand[] = [
  {
    words: ["events"],
    operands: "ADDR",
    summary: "what happened on the node",
    flags: [follow, since],
    run: (context, given) => lines<EventsLine>(context, given, "/v1/events", eventLine),
  },
  {
    words: ["audit"],
    operands: "ADDR",
    summary: "who did what",
    flags: [follow, since],
    run: (context, given) => lines<AuditLine>(context, given, "/v1/audit", auditLine),
  },
  {
    words: ["logs"],
    operands: "ADDR",
    summary: "the journal of its services",
    flags: [
      { name: "unit", value: "UNIT", help: "of this one only; cctl services lists them" },
      { name: "lines", value: "N", help: "the last N; default 200" },
      since,
      follow,
    ],
    run: (context, given) => lines<LogLine>(context, given, "/v1/logs", logLine),
  },
];

async function lines<T>(
  context: Context,
  given: Arguments,
  path: string,
  toText: (row: T) => string,
): Promise<Result<number, AppError>> {
  const query = new URLSearchParams();
  for (const name of ["unit", "lines"]) {
    const value = given.flags.get(name);
    if (value !== undefined) query.set(name, value);
  }
  const when = given.flags.get("since");
  if (when !== undefined) {
    const at = sinceQuery(when);
    if (at === undefined) return fail("usage", `'${when}' is no time: wanted 15m, 2h, or 2026-01-31T12:00:00Z`);
    query.set("since", at);
  }
  if (given.flags.has("follow")) query.set("follow", "true");
  const client = await clientFor(context, given.positionals[0] ?? "");
  if (!client.ok) return client;
  const suffix = query.size === 0 ? "" : `?${query.toString()}`;
  const answer = await client.value.stream(path + suffix, (line) => printLine<T>(context, line, toText));
  if (answer.ok) return ok(exitStatus.done);
  // Ctrl-C is how one stops following.
  return answer.error.code === "interrupted" ? ok(exitStatus.done) : answer;
}

/** Ages are counted by the node's clock, which wrote the entries; times go as ISO 8601 in UTC. */
export function sinceQuery(text: string): string | undefined {
  if (/^\d{1,6}[smhd]$/.test(text) || /^\d{1,15}$/.test(text)) return text;
  const at = /^\d{4}-\d{2}-\d{2}(T[\d:.]+(Z|[+-]\d{2}:\d{2}))?$/.test(text) ? Date.parse(text) : Number.NaN;
  return Number.isNaN(at) ? undefined : new Date(at).toISOString();
}
