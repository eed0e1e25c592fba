/**
 * Unwraps k0s log lines. k0s writes logrus's `time=… level=… msg=…` format, and logs each line of the programs that it
 * runs as the `msg` of its own line, always at `level=info`. The inner line is klog, etcd's JSON or logrus again.
 */
import { parseJson } from "../lib/core/json.ts";

/** The log levels, from least to most severe. */
export const LOG_LEVELS = ["debug", "info", "warning", "error"] as const;
export type LogLineLevel = (typeof LOG_LEVELS)[number];

export interface ParsedK0sLogLine {
  /**
   * The component that logged the line, such as `etcd`, `kubelet` or `k0s` itself. For other units it is the unit's
   * name without `.service`.
   */
  readonly part: string;
  /** The level named inside the line, or else the level that the journal gave it. */
  readonly level: LogLineLevel | undefined;
  readonly text: string;
  /** The line has no header of its own, so it continues the previous line of its part and has that line's level. */
  readonly isContinuation?: true;
}

type Fields = Map<string, string>;
type LevelAndText = Pick<ParsedK0sLogLine, "level" | "text">;

const LEVEL_ALIASES: Readonly<Record<LogLineLevel, readonly string[]>> = {
  debug: ["debug", "trace", "debu", "trac"],
  info: ["info", "notice", "i"],
  warning: ["warning", "warn", "w"],
  error: ["error", "err", "fatal", "panic", "dpanic", "erro", "fata", "pani", "e", "f"],
};

/** Parses a log level from any name that k0s's components use for it, ignoring case. */
export const parseLogLevel = (name = ""): LogLineLevel | undefined =>
  LOG_LEVELS.find((level) => LEVEL_ALIASES[level].includes(name.toLowerCase()));

export const isLogLevelAtLeast = (level: LogLineLevel, minimum: LogLineLevel): boolean =>
  LOG_LEVELS.indexOf(level) >= LOG_LEVELS.indexOf(minimum);

/** Extracts the component, level and text from a journal line. Only the lines of k0s units are unwrapped. */
export function parseK0sLogLine(line: {
  readonly unit: string;
  readonly message: string;
  readonly level?: LogLineLevel;
}): ParsedK0sLogLine {
  const { unit, message, level } = line;
  if (!/^k0s(?:controller|worker)\.service$/.test(unit)) {
    return { part: unit.replace(/\.service$/, ""), level, text: message };
  }
  const fields = logrusFields(message);
  const part = fields?.get("component") ?? "k0s";
  fields?.delete("component");
  const isFromChildProcess = fields?.delete("stream") === true;
  const text = fields === undefined ? message : (fields.get("msg") ?? "");
  const inner = unwrap(text);
  const merged = fields === undefined ? inner : mergeFields(fields, inner);
  const isContinuation =
    inner.level === undefined &&
    (isFromChildProcess ? !TIMESTAMP_PREFIX.test(text) : fields === undefined && KLOG_CONTINUATION.test(text));
  if (isContinuation) return { part, level: level ?? merged.level, text: merged.text, isContinuation };
  return { part, level: merged.level ?? level, text: merged.text };
}

/** Matches a klog header such as `E1224 17:39:22.378370   19044 file.go:155] `. */
const KLOG = /^([IWEF])\d{4} \d\d:\d\d:\d\d\.\d+ +\d+ [^\s\]]+\] ?/;
/** klog indents the continuation lines of a multi-line value and closes it with ` >`. */
const KLOG_CONTINUATION = /^(?:\t| >)/;
/** Matches terminal colour codes, raw or as k0s escapes them. */
// oxlint-disable-next-line no-control-regex
const COLOUR = /(?:\u001b|\\x1b)\[[\d;]*m/g;
/** `WARN[2026-12-26T16:52:11.415799744Z] ` is logrus's format for terminals, which kine always uses. */
const LOGRUS_TERMINAL = /^(TRAC|DEBU|INFO|WARN|ERRO|FATA|PANI)\[[^\]]*\] /;
/**
 * Matches keepalived's timestamp (`Thu Dec 24 17:39:22 2026: `) and that of Go's standard logger (`2026/12/24 17:39:22
 * `).
 */
const TIMESTAMP_PREFIX = /^(?:\w{3} \w{3} [ \d]\d \d\d:\d\d:\d\d \d{4}:|\d{4}\/\d\d\/\d\d \d\d:\d\d:\d\d) /;
/** Matches the message that a Go program prints when it exits with an error. */
const GO_FATAL_PREFIX = /^(?:Error|panic|fatal error): /;

function unwrap(text: string): LevelAndText {
  const klog = KLOG.exec(text);
  if (klog !== null) return { level: parseLogLevel(klog[1]), text: withoutQuotes(text.slice(klog[0].length)) };
  const plain = text.replace(COLOUR, "");
  const terminal = LOGRUS_TERMINAL.exec(plain);
  if (terminal !== null) return { level: parseLogLevel(terminal[1]), text: plain.slice(terminal[0].length) };
  const fields = logrusFields(text) ?? jsonFields(text);
  if (fields !== undefined) return mergeFields(fields, { level: undefined, text: fields.get("msg") ?? "" });
  return { level: GO_FATAL_PREFIX.test(text) ? "error" : undefined, text: text.replace(TIMESTAMP_PREFIX, "") };
}

const HEADER_FIELDS = new Set(["time", "ts", "level", "msg", "caller"]);

function mergeFields(fields: Fields, inner: LevelAndText): LevelAndText {
  const rest = [...fields]
    .filter(([name]) => !HEADER_FIELDS.has(name))
    .map(([name, value]) => `${name}=${quoted(value)}`);
  // k0s always wraps a component's line at level info, so any other outer level is k0s's own and takes precedence.
  const outer = parseLogLevel(fields.get("level"));
  const level = outer === undefined || outer === "info" ? (inner.level ?? outer) : outer;
  return { level, text: [inner.text, ...rest].join(" ").trim() };
}

const quoted = (value: string): string => (/^[^\s"]+$/.test(value) ? value : `"${value}"`);

/** Unquotes the message of a structured klog line, which comes before its fields. */
function withoutQuotes(text: string): string {
  const end = text.startsWith('"') ? closingQuote(text, 0) : -1;
  return end === -1 ? text : unescaped(text.slice(1, end)) + text.slice(end + 1);
}

function closingQuote(text: string, opening: number): number {
  for (let at = opening + 1; at < text.length; at += text[at] === "\\" ? 2 : 1) if (text[at] === '"') return at;
  return -1;
}

/** Decodes quotes, backslashes, newlines and tabs. Go's other escapes stay as they are. */
const unescaped = (text: string): string =>
  text.replace(/\\(["\\nt])/g, (_, character: string) => ({ n: "\n", t: "\t" })[character] ?? character);

/**
 * Parses a logrus line, or returns undefined unless it consists entirely of `name=value` pairs. logrus does not quote
 * names, so a name after `time` or `msg` may contain spaces (`worker count=1`). The journal truncates long lines, so
 * the last quote may be missing.
 */
function logrusFields(text: string): Fields | undefined {
  if (!/^(?:time|level)=/.test(text)) return undefined;
  const fields: Fields = new Map();
  const field = /([^\s="][^="]*)=([^\s"]*)/y;
  for (let at = 0; at < text.length; at += 1) {
    field.lastIndex = at;
    const [whole, name = "", bare = ""] = field.exec(text) ?? [];
    if (whole === undefined || (/\s/.test(name) && !fields.has("time") && !fields.has("msg"))) return undefined;
    at += whole.length;
    const isQuoted = bare === "" && text[at] === '"';
    const closing = isQuoted ? closingQuote(text, at) : at;
    const end = closing === -1 ? text.length : closing;
    fields.set(name, isQuoted ? unescaped(text.slice(at + 1, end)) : bare);
    if (isQuoted) at = end + 1;
  }
  return fields.has("level") ? fields : undefined;
}

/** Quotes long integers before parsing, because etcd's 64-bit IDs would be rounded. */
const withLongNumbersQuoted = (json: string): string => json.replace(/(?<=[^\\]":)-?\d{16,}(?=[,}])/g, '"$&"');

function jsonFields(text: string): Fields | undefined {
  const value = text.startsWith("{") ? parseJson(withLongNumbersQuoted(text)) : undefined;
  if (typeof value !== "object" || value === null || !("level" in value && "msg" in value)) return undefined;
  return new Map(
    Object.entries(value).map(([name, inner]) => [name, typeof inner === "string" ? inner : JSON.stringify(inner)]),
  );
}
