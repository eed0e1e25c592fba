/** Runs every case in testdata/cases/config.jsonl. */
import { expect, test } from "bun:test";
import { parseDocument } from "../config/load.ts";
import { formatFinding } from "../lib/core/finding.ts";
import { readCaseTable } from "./support/cases.ts";

interface Case {
  readonly name: string;
  readonly document: string;
  readonly valid: boolean;
  readonly problems: readonly { readonly code?: string; readonly path: string }[];
  readonly hint?: string;
  readonly absent?: string;
}

const NOW = Date.UTC(2030, 5, 1);
const cases = readCaseTable<Case>("config");

/** Returns the differences between the parser's result and the expected one. The list is empty if they match. */
function findMismatches(testCase: Case): readonly string[] {
  const { findings, document } = parseDocument(testCase.document, { nowMs: NOW, file: "config.yaml" });
  const errors = findings.filter(({ severity }) => severity === "error");
  const mismatches: string[] = [];
  const paths = [...new Set(errors.map(({ path }) => path))].sort();
  const expectedPaths = testCase.problems.map(({ path }) => path);
  if (JSON.stringify(paths) !== JSON.stringify(expectedPaths))
    mismatches.push(`paths ${paths.join(" ")} instead of ${expectedPaths.join(" ")}`);
  if ((document !== undefined) !== testCase.valid) mismatches.push(`valid: ${document !== undefined}`);
  for (const { code, path } of testCase.problems) {
    if (code !== undefined && !errors.some((error) => error.path === path && error.code === code)) {
      mismatches.push(`no ${code} at ${path}`);
    }
  }
  const texts = errors.map(({ message, hint }) => `${message} ${hint ?? ""}`.toLowerCase());
  if (testCase.hint !== undefined && !texts.some((text) => text.includes(testCase.hint?.toLowerCase() ?? ""))) {
    mismatches.push(`hint "${testCase.hint}" is in none of: ${texts.join(" | ")}`);
  }
  const output = findings.map(formatFinding).join("\n") + JSON.stringify(findings);
  if (testCase.absent !== undefined && output.includes(testCase.absent)) mismatches.push("a secret is in the output");
  if (errors.some(({ line, column }) => line === undefined || column === undefined)) mismatches.push("no position");
  return mismatches;
}

for (const testCase of cases) test(`config: ${testCase.name}`, () => expect(findMismatches(testCase)).toEqual([]));
