import { type Finding, formatFinding } from "../../../lib/core/finding.ts";
import { escapeControlChars } from "../../output/printable.ts";
import type { FindingWithSourceLine } from "../model.ts";

/** Attaches to each finding the document line that it refers to. */
export function attachSourceLines(findings: readonly Finding[], document: string): readonly FindingWithSourceLine[] {
  const lines = document.split(/\r?\n/);
  return findings.map(({ file: _file, column: _column, line, ...finding }) => ({
    severity: finding.severity,
    text: formatFinding(finding),
    ...(line !== undefined && { line, source: escapeControlChars(lines[line - 1] ?? "") }),
  }));
}
