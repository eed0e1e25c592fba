import { printable } from "./printable.ts";

/** One part of a plan; nothing where it has no lines. */
export const listed = (title: string, lines: readonly string[]): readonly string[] =>
  lines.length === 0 ? [] : [`  ${title}:`, ...lines.map((line) => `    - ${printable(line)}`)];
