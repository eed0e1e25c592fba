import { type Finding, formatFinding } from "../../../lib/core/finding.ts";
import { printable } from "../../output/printable.ts";
import type { PlacedFinding } from "../model.ts";

/** Attaches to each finding the document line that it refers to. */
export function placeFindings(findings: readonly Finding[], document: string): readonly PlacedFinding[] {
  const lines = document.split(/\r?\n/);
  return findings.map(({ file: _file, column: _column, line, ...finding }) => ({
    severity: finding.severity,
    text: formatFinding(finding),
    ...(line !== undefined && { line, source: printable(lines[line - 1] ?? "") }),
  }));
}
