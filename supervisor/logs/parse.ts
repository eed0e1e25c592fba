/** What `journalctl --output=json` prints, as lines. Pure. */
import type { LogLine } from "../../api/wire.ts";
import { foldLine, type Level } from "../../k0s/fold-line.ts";
import { parseJson } from "../../lib/core/json.ts";

export const JOURNAL_FIELDS = ["MESSAGE", "PRIORITY", "UNIT", "SYSLOG_IDENTIFIER", "_SYSTEMD_UNIT", "_TRANSPORT"];
export const KERNEL = "kernel";

export interface JournalLine extends LogLine {
  readonly level: Level;
}

type Entry = Readonly<Record<string, unknown>>;

/** A line that the limit of the output has cut is left out. */
export function parseJournal(text: string): readonly JournalLine[] {
  return text.split("\n").flatMap((line) => {
    const entry = line === "" ? undefined : parseJson(line);
    return typeof entry === "object" && entry !== null ? [lineOf(entry as Entry)] : [];
  });
}

/**
 * Gives each line that continues a message the level of the message's first line. `lines` are oldest first. `isComplete` is false
 * if a message began before them.
 */
export function inheritLevels(lines: readonly JournalLine[]): { lines: readonly JournalLine[]; isComplete: boolean } {
  const levels = new Map<string, Level>();
  let isComplete = true;
  const inherited = lines.map((line) => {
    const { part, isContinuation } = foldLine(line);
    const writer = `${line.unit} ${part}`;
    if (isContinuation !== true) levels.set(writer, line.level);
    const level = levels.get(writer);
    isComplete &&= level !== undefined;
    return level === undefined || level === line.level ? line : { ...line, level };
  });
  return { lines: inherited, isComplete };
}

function lineOf(entry: Entry): JournalLine {
  // What systemd says about a unit has the unit in UNIT, what the unit says in _SYSTEMD_UNIT.
  const named = textOf(entry["UNIT"]) ?? textOf(entry["_SYSTEMD_UNIT"]) ?? textOf(entry["SYSLOG_IDENTIFIER"]);
  const line = {
    at: new Date(Math.floor(Number(entry["__REALTIME_TIMESTAMP"] ?? 0) / 1000)).toISOString(),
    unit: entry["_TRANSPORT"] === KERNEL ? KERNEL : (named ?? ""),
    message: messageOf(entry["MESSAGE"]),
  };
  const cursor = textOf(entry["__CURSOR"]);
  const level = foldLine(line).level ?? levelOf(Number(entry["PRIORITY"] ?? 6));
  return { ...line, level, ...(cursor !== undefined && { cursor }) };
}

/** The priorities of syslog(3). */
function levelOf(priority: number): Level {
  if (priority <= 4) return priority === 4 ? "warning" : "error";
  return priority === 7 ? "debug" : "info";
}

/** A MESSAGE that is not UTF-8 comes as an array of bytes, one that was left out as null (journalctl(1), json). */
function messageOf(message: unknown): string {
  if (Array.isArray(message)) return Buffer.from(message).toString("utf8");
  return message === null ? "(a line that is too long to be shown)" : (textOf(message) ?? "");
}

const textOf = (value: unknown): string | undefined => (typeof value === "string" ? value : undefined);
