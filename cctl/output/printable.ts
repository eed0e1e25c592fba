/**
 * Escapes text from a node before printing, because a terminal would act on its control characters. Also formats
 * colors, tables and durations.
 */
import type * as width from "string-width";

/**
 * Escapes C0 and C1 controls, DEL, and the characters that reorder or hide text. With `"line-feeds"`, line feeds and
 * tabs are kept.
 */
export function escapeControlChars(text: string, keep: "line-feeds" | "nothing" = "nothing"): string {
  // oxlint-disable-next-line no-control-regex
  return text.replace(/[\u0000-\u001f\u007f-\u009f\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]/g, (character) => {
    if (keep === "line-feeds" && (character === "\n" || character === "\t")) return character;
    const code = character.charCodeAt(0);
    if (character === "\n") return "\\n";
    if (character === "\t") return "\\t";
    if (character === "\r") return "\\r";
    return code < 0x100 ? `\\x${code.toString(16).padStart(2, "0")}` : `\\u${code.toString(16).padStart(4, "0")}`;
  });
}

export const formatEscapedLines = (lines: readonly string[]): string =>
  lines.map((line) => `${escapeControlChars(line)}\n`).join("");

/** Replaces terminal control characters in JSON text with JSON escapes, which leaves its meaning unchanged. */
export function escapeControlCharsInJson(text: string): string {
  // oxlint-disable-next-line no-control-regex
  const controlChars = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]/g;
  return text.replace(controlChars, (character) =>
    // A carriage return is the only one of these that JSON allows between tokens, so it becomes a space.
    character === "\r" ? " " : `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/** Escapes control characters in all strings and keys of a parsed JSON value. */
export function escapeControlCharsDeep(value: unknown): unknown {
  if (typeof value === "string") return escapeControlChars(value, "line-feeds");
  if (Array.isArray(value)) return value.map(escapeControlCharsDeep);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, inner]) => [escapeControlChars(key), escapeControlCharsDeep(inner)]),
  );
}

export type Colorizer = (text: string, colour: "red" | "green" | "yellow" | "dim" | "bold") => string;

const codes = { red: 31, green: 32, yellow: 33, dim: 2, bold: 1 } as const;

export const plainColorizer: Colorizer = (text) => text;
export const ansiColorizer: Colorizer = (text, colour) => `\u001b[${codes[colour]}m${text}\u001b[0m`;

/**
 * Returns the text's width in terminal columns. The library is loaded lazily, because that takes milliseconds and most
 * tables are plain ASCII.
 */
const widthOf = (text: string): number =>
  /^[ -~]*$/.test(text) ? text.length : (require("string-width") as typeof width).default(text);

/** Formats a table whose columns are as wide as their widest cell. The last column is not padded. */
export function formatAlignedTable(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const cells = [head, ...rows.map((row) => row.map((cell) => escapeControlChars(cell)))];
  const widths = head.map((_, column) => Math.max(...cells.map((row) => widthOf(row[column] ?? ""))));
  const line = (row: readonly string[]): string =>
    row
      .map((cell, column) => cell + " ".repeat(Math.max(0, (widths[column] ?? 0) - widthOf(cell))))
      .join("  ")
      .trimEnd();
  return cells.map((row) => `${line(row)}\n`).join("");
}

/** Formats a number of seconds with its two largest units, such as `2h1m`. */
export function formatShortDuration(seconds: number): string {
  const parts = [Math.floor(seconds / 86400), Math.floor(seconds / 3600) % 24, Math.floor(seconds / 60) % 60];
  const [days = 0, hours = 0, minutes = 0] = parts;
  if (days > 0) return `${days}d${hours}h`;
  if (hours > 0) return `${hours}h${minutes}m`;
  return minutes > 0 ? `${minutes}m${Math.floor(seconds % 60)}s` : `${Math.floor(seconds)}s`;
}
