/**
 * A line of k0s without its wrappings. k0s writes logrus's `time=… level=… msg=…`, and hands on each line of the programs
 * that it runs as the `msg` of one of its own, always at `level=info`: klog, etcd's JSON, or logrus again. Pure.
 */
import { parseJson } from "../lib/core/json.ts";

/** From the least to the most grave. */
export const LEVELS = ["debug", "info", "warning", "error"] as const;
export type Level = (typeof LEVELS)[number];

export interface FoldedLine {
  /** The part of k0s that spoke: `etcd`, `kubelet`, or `k0s` itself. Other lines have their unit, without `.service`. */
  readonly part: string;
  /** The innermost that the line names, else the one that it came with. */
  readonly level: Level | undefined;
  readonly text: string;
  /** The line has no header of its own, so it continues the previous line of its part and has that line's level. */
  readonly isContinuation?: true;
}

type Fields = Map<string, string>;
type Said = Pick<FoldedLine, "level" | "text">;

const NAMES: Readonly<Record<Level, readonly string[]>> = {
  debug: ["debug", "trace", "debu", "trac"],
  info: ["info", "notice", "i"],
  warning: ["warning", "warn", "w"],
  error: ["error", "err", "fatal", "panic", "dpanic", "erro", "fata", "pani", "e", "f"],
};

/** By any name that one of these programs has for it, in any case. */
export const levelNamed = (name = ""): Level | undefined =>
  LEVELS.find((level) => NAMES[level].includes(name.toLowerCase()));

export const isAtLeast = (level: Level, least: Level): boolean => LEVELS.indexOf(level) >= LEVELS.indexOf(least);

/** A line of any unit; only those of k0s are changed. */
export function foldLine(line: {
  readonly unit: string;
  readonly message: string;
  readonly level?: Level;
}): FoldedLine {
  const { unit, message, level } = line;
  if (!/^k0s(?:controller|worker)\.service$/.test(unit)) {
    return { part: unit.replace(/\.service$/, ""), level, text: message };
  }
  const fields = logrusFields(message);
  const part = fields?.get("component") ?? "k0s";
  fields?.delete("component");
  const isOfProgram = fields?.delete("stream") === true;
  const text = fields === undefined ? message : (fields.get("msg") ?? "");
  const inner = unwrap(text);
  const said = fields === undefined ? inner : ofFields(fields, inner);
  const isContinuation =
    inner.level === undefined && (isOfProgram ? !STAMP.test(text) : fields === undefined && KLOG_REST.test(text));
  if (isContinuation) return { part, level: level ?? said.level, text: said.text, isContinuation };
  return { part, level: said.level ?? level, text: said.text };
}

/** `E1224 17:39:22.378370   19044 file.go:155] ` */
const KLOG = /^([IWEF])\d{4} \d\d:\d\d:\d\d\.\d+ +\d+ [^\s\]]+\] ?/;
/** klog indents the further lines of a value, and closes it with ` >`. */
const KLOG_REST = /^(?:\t| >)/;
/** Terminal colours, as they are or as k0s quotes them. */
// oxlint-disable-next-line no-control-regex
const COLOUR = /(?:\u001b|\\x1b)\[[\d;]*m/g;
/** `WARN[2026-12-26T16:52:11.415799744Z] ` is logrus's format for terminals, which kine always uses. */
const LOGRUS_TERMINAL = /^(TRAC|DEBU|INFO|WARN|ERRO|FATA|PANI)\[[^\]]*\] /;
/** `Thu Dec 24 17:39:22 2026: ` of keepalived, and `2026/12/24 17:39:22 ` of Go's own logger. */
const STAMP = /^(?:\w{3} \w{3} [ \d]\d \d\d:\d\d:\d\d \d{4}:|\d{4}\/\d\d\/\d\d \d\d:\d\d:\d\d) /;
/** The last words of a Go program. */
const LAST_WORDS = /^(?:Error|panic|fatal error): /;

function unwrap(text: string): Said {
  const klog = KLOG.exec(text);
  if (klog !== null) return { level: levelNamed(klog[1]), text: withoutQuotes(text.slice(klog[0].length)) };
  const plain = text.replace(COLOUR, "");
  const terminal = LOGRUS_TERMINAL.exec(plain);
  if (terminal !== null) return { level: levelNamed(terminal[1]), text: plain.slice(terminal[0].length) };
  const fields = logrusFields(text) ?? jsonFields(text);
  if (fields !== undefined) return ofFields(fields, { level: undefined, text: fields.get("msg") ?? "" });
  return { level: LAST_WORDS.test(text) ? "error" : undefined, text: text.replace(STAMP, "") };
}

const FOLDED = new Set(["time", "ts", "level", "msg", "caller"]);

function ofFields(fields: Fields, inner: Said): Said {
  const rest = [...fields].filter(([name]) => !FOLDED.has(name)).map(([name, value]) => `${name}=${quoted(value)}`);
  // A part's line is always wrapped at info; any other level is k0s's own judgement.
  const outer = levelNamed(fields.get("level"));
  const level = outer === undefined || outer === "info" ? (inner.level ?? outer) : outer;
  return { level, text: [inner.text, ...rest].join(" ").trim() };
}

const quoted = (value: string): string => (/^[^\s"]+$/.test(value) ? value : `"${value}"`);

/** klog puts the message of a structured line in quotes, before its fields. */
function withoutQuotes(text: string): string {
  const end = text.startsWith('"') ? closingQuote(text, 0) : -1;
  return end === -1 ? text : unescaped(text.slice(1, end)) + text.slice(end + 1);
}

function closingQuote(text: string, opening: number): number {
  for (let at = opening + 1; at < text.length; at += text[at] === "\\" ? 2 : 1) if (text[at] === '"') return at;
  return -1;
}

/** Go's escapes of other characters stay as they are written. */
const unescaped = (text: string): string =>
  text.replace(/\\(["\\nt])/g, (_, character: string) => ({ n: "\n", t: "\t" })[character] ?? character);

/**
 * Undefined unless all of it is `name=value`. logrus does not quote names, so one that follows `time` or `msg` may have spaces
 * (`worker count=1`). The journal cuts a long line, so the last quote may be missing.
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

/** etcd's ids have 64 bits, and would be rounded. */
const withLongNumbersQuoted = (json: string): string => json.replace(/(?<=[^\\]":)-?\d{16,}(?=[,}])/g, '"$&"');

function jsonFields(text: string): Fields | undefined {
  const value = text.startsWith("{") ? parseJson(withLongNumbersQuoted(text)) : undefined;
  if (typeof value !== "object" || value === null || !("level" in value && "msg" in value)) return undefined;
  return new Map(
    Object.entries(value).map(([name, inner]) => [name, typeof inner === "string" ? inner : JSON.stringify(inner)]),
  );
}
