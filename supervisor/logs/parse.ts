/** Parses the output of `journalctl --output=json` into log lines. */
import type { LogLine } from "../../api/wire.ts";
import { parseK0sLogLine, type LogLineLevel } from "../../k0s/log-line.ts";
import { parseJson } from "../../lib/core/json.ts";
import { KERNEL_LOG_SOURCE } from "../../api/activity.ts";

export const JOURNAL_FIELDS = ["MESSAGE", "PRIORITY", "UNIT", "SYSLOG_IDENTIFIER", "_SYSTEMD_UNIT", "_TRANSPORT"];

export interface JournalLine extends LogLine {
  readonly level: LogLineLevel;
}

type Entry = Readonly<Record<string, unknown>>;

/** Skips a line that the output size limit has truncated. */
export function parseJournal(text: string): readonly JournalLine[] {
  return text.split("\n").flatMap((line) => {
    const entry = line === "" ? undefined : parseJson(line);
    return typeof entry === "object" && entry !== null ? [toJournalLine(entry as Entry)] : [];
  });
}

/**
 * Gives each continuation line the level of its message's first line. `lines` must be oldest first. `isComplete` is
 * false if a message started before the first line.
 */
export function inheritMultilineLevels(lines: readonly JournalLine[]): {
  lines: readonly JournalLine[];
  isComplete: boolean;
} {
  const levels = new Map<string, LogLineLevel>();
  let isComplete = true;
  const inherited = lines.map((line) => {
    const { part, isContinuation } = parseK0sLogLine(line);
    const writer = `${line.unit} ${part}`;
    if (isContinuation !== true) levels.set(writer, line.level);
    const level = levels.get(writer);
    isComplete &&= level !== undefined;
    return level === undefined || level === line.level ? line : { ...line, level };
  });
  return { lines: inherited, isComplete };
}

function toJournalLine(entry: Entry): JournalLine {
  // systemd's messages about a unit name it in UNIT. The unit's own output names it in _SYSTEMD_UNIT.
  const unitName =
    stringOrUndefined(entry["UNIT"]) ??
    stringOrUndefined(entry["_SYSTEMD_UNIT"]) ??
    stringOrUndefined(entry["SYSLOG_IDENTIFIER"]);
  const line = {
    at: new Date(Math.floor(Number(entry["__REALTIME_TIMESTAMP"] ?? 0) / 1000)).toISOString(),
    unit: entry["_TRANSPORT"] === KERNEL_LOG_SOURCE ? KERNEL_LOG_SOURCE : (unitName ?? ""),
    message: decodeMessage(entry["MESSAGE"]),
  };
  const cursor = stringOrUndefined(entry["__CURSOR"]);
  const level = parseK0sLogLine(line).level ?? levelFromPriority(Number(entry["PRIORITY"] ?? 6));
  return { ...line, level, ...(cursor !== undefined && { cursor }) };
}

/** Maps a syslog(3) priority to a log level. */
function levelFromPriority(priority: number): LogLineLevel {
  if (priority <= 4) return priority === 4 ? "warning" : "error";
  return priority === 7 ? "debug" : "info";
}

/**
 * journalctl encodes a non-UTF-8 MESSAGE as a byte array, and an omitted one as null (see the json format in
 * journalctl(1)).
 */
function decodeMessage(message: unknown): string {
  if (Array.isArray(message)) return Buffer.from(message).toString("utf8");
  return message === null
    ? "(log line too long to display: the limit is 4 KiB on a page that has a line over 2 MiB)"
    : (stringOrUndefined(message) ?? "");
}

const stringOrUndefined = (value: unknown): string | undefined => (typeof value === "string" ? value : undefined);
