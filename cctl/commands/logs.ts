/** Implements the commands that stream a node's records line by line: `cctl events`, `cctl audit` and `cctl logs`. */
import { LOG_LEVELS, parseLogLevel } from "../../k0s/log-line.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import type { AuditLine, EventsLine, LogLine } from "../../api/wire.ts";
import { printNdjsonLine } from "../shell/print-response.ts";
import type { ParsedArguments, FlagSpec } from "../../lib/core/arguments.ts";
import { createNodeClient } from "../client/client.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";
import { readResumableStream, type LogStreamRequest } from "../client/read-stream.ts";
import { formatAuditLine, formatEventLine } from "../output/lists.ts";
import { formatCompactLogLine, formatRawLogLine } from "../output/log-line.ts";
import { K0S_UNITS } from "../../k0s/paths.ts";
import { NON_K0S_LOG_SOURCES, withLogUnitSuggestion } from "../actions/units.ts";

const followFlag: FlagSpec = {
  name: "follow",
  short: "f",
  help: "Stream new entries, and reconnect if the node restarts",
};
const sinceFlag: FlagSpec = {
  name: "since",
  value: "WHEN",
  help: "Start at 15m, 2h, 2026-01-31T12:00:00Z or an events/audit entry number",
};

export const logCommands: readonly CctlCommand[] = [
  {
    words: ["events"],
    operands: "ADDR",
    summary: "Show a node's events",
    isOpenEnded: true,
    example: "cctl events node1 --since 2h",
    flags: [followFlag, sinceFlag],
    run: (context, args) => streamLines<EventsLine>(context, args, { path: "/v1/events", query: {} }, formatEventLine),
  },
  {
    words: ["audit"],
    operands: "ADDR",
    summary: "Show a node's audit log",
    isOpenEnded: true,
    example: "cctl audit node1 --since 1d",
    flags: [followFlag, sinceFlag],
    run: (context, args) => streamLines<AuditLine>(context, args, { path: "/v1/audit", query: {} }, formatAuditLine),
  },
  {
    words: ["logs"],
    operands: "ADDR [UNIT]",
    summary: "Show the journal of a node's services, any unit, the kernel or a boot",
    isOpenEnded: true,
    example: "cctl logs node1 --level error --since 15m",
    flags: [
      { name: "unit", short: "u", value: "UNIT", help: "Show only this unit (one from `cctl services`, or any other)" },
      { name: "kernel", short: "k", help: "Show kernel messages" },
      { name: "boot", short: "b", help: "Show the current boot (all units unless one is given)" },
      { name: "previous", short: "p", help: "Show the previous boot, for example after a crash" },
      { name: "level", value: "LEVEL", help: `Set the minimum severity: ${LOG_LEVELS.join(", ")}` },
      { name: "grep", value: "PATTERN", help: "Show only matching lines (ignores case if PATTERN is all lowercase)" },
      { name: "lines", short: "n", value: "N", help: "Show the last N matching lines (default: 200 without --since)" },
      { name: "raw", help: "Show k0s lines exactly as k0s wrote them" },
      sinceFlag,
      followFlag,
    ],
    values: () => ({ LEVEL: LOG_LEVELS, UNIT: [...K0S_UNITS, ...NON_K0S_LOG_SOURCES] }),
    run: logs,
  },
];

async function logs(context: CctlContext, args: ParsedArguments): Promise<Result<number, AppError>> {
  const query = logQuery(args);
  if (!query.ok) return query;
  const toText = args.flags.has("raw")
    ? formatRawLogLine
    : (line: LogLine) => formatCompactLogLine(line, context.paint);
  const read = await streamLines(context, args, { path: "/v1/logs", query: query.value }, toText);
  if (read.ok) return read;
  // Only the node can check the pattern of `--grep`.
  if (read.error.code === "invalid-query" && args.flags.has("grep")) return err({ ...read.error, code: "usage" });
  return read;
}

function logQuery({ positionals, flags }: ParsedArguments): Result<LogStreamRequest["query"], AppError> {
  const named = [positionals[1], flags.get("unit"), flags.has("kernel") ? "kernel" : undefined];
  const [unit, other] = new Set(named.filter((name) => name !== undefined));
  if (other !== undefined) return fail("usage", `logs can show only one unit, but got ${unit} and ${other}`);
  if (flags.has("previous") && flags.has("follow"))
    return fail("usage", "--previous cannot be combined with --follow: the previous boot has ended");
  const level = flags.get("level");
  if (level !== undefined && parseLogLevel(level) === undefined) {
    return fail("usage", `invalid log level '${level}': expected one of ${LOG_LEVELS.join(", ")}`);
  }
  const isBoot = flags.has("boot") || unit === "boot";
  const query = {
    unit: unit === "boot" ? undefined : unit,
    boot: flags.has("previous") ? "previous" : isBoot ? "current" : undefined,
    level,
    grep: flags.get("grep"),
    lines: flags.get("lines"),
  };
  return ok(
    Object.fromEntries(Object.entries(query).filter((pair): pair is [string, string] => pair[1] !== undefined)),
  );
}

async function streamLines<T>(
  context: CctlContext,
  args: ParsedArguments,
  { path, query }: Pick<LogStreamRequest, "path" | "query">,
  toText: (row: T) => string,
): Promise<Result<number, AppError>> {
  const when = args.flags.get("since");
  const at = when === undefined ? undefined : parseSinceFlag(when);
  if (when !== undefined && at === undefined) {
    return fail(
      "usage",
      `invalid --since value '${when}': expected a duration or time such as 15m, 2h or 2026-01-31T12:00:00Z`,
    );
  }
  const client = await createNodeClient(context, args.positionals[0] ?? "");
  if (!client.ok) return client;
  const read = await readResumableStream(
    { client: client.value, clock: context.clock, signal: context.io.signal },
    {
      path,
      query: { ...query, ...(at !== undefined && { since: at }) },
      isFollowing: args.flags.has("follow"),
      onLine: (line) => printNdjsonLine<T>(context, line, toText),
      onContact(lost) {
        const message =
          lost === undefined ? `reconnected to ${client.value.label}` : `${lost.message}; waiting to reconnect`;
        context.io.err(`cctl: ${escapeControlChars(message)}\n`);
      },
    },
  );
  if (read.ok) return ok(cctlExitCodes.done);
  if (read.error.code === "unknown-unit")
    return err(await withLogUnitSuggestion(client.value, query["unit"] ?? "", read.error));
  // Ctrl-C is the normal way to stop following, so it is not an error.
  return read.error.code === "interrupted" ? ok(cctlExitCodes.done) : read;
}

/**
 * Converts a `--since` value to the API's form, or returns undefined if it is invalid. Relative ages pass through, to
 * be measured by the node's clock, which wrote the entries. Absolute times become ISO 8601 in UTC.
 */
export function parseSinceFlag(text: string): string | undefined {
  if (/^\d{1,6}[smhd]$/.test(text) || /^\d{1,15}$/.test(text)) return text;
  const at = /^\d{4}-\d{2}-\d{2}(T[\d:.]+(Z|[+-]\d{2}:\d{2}))?$/.test(text) ? Date.parse(text) : Number.NaN;
  return Number.isNaN(at) ? undefined : new Date(at).toISOString();
}
