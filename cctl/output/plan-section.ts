import { escapeControlChars } from "./printable.ts";

/** Formats a titled, bulleted section of a plan. Returns no lines if the section is empty. */
export const formatPlanSection = (title: string, lines: readonly string[]): readonly string[] =>
  lines.length === 0 ? [] : [`  ${title}:`, ...lines.map((line) => `    - ${escapeControlChars(line)}`)];
