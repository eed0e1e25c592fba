export type LabeledRow = readonly [label: string, text: string];

/** Formats one line per row. The labels are padded to `width`, by default two spaces more than the longest label. */
export function formatColumns(rows: readonly LabeledRow[], layout: { width?: number; indent?: string }): string {
  const { width = Math.max(...rows.map(([label]) => label.length)) + 2, indent = "" } = layout;
  return rows.map(([label, text]) => `${indent}${label.padEnd(width)}${text}\n`).join("");
}

/** Returns the rows of a value with several lines. Only the first row has the label. */
export const toLabeledRows = (label: string, lines: readonly string[]): readonly LabeledRow[] =>
  lines.map((line, at) => [at === 0 ? label : "", line]);
