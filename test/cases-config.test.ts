/** Every case of testdata/cases/config.jsonl. */
import { expect, test } from "bun:test";
import { parseDocument } from "../config/load.ts";
import { formatFinding } from "../lib/core/finding.ts";
import { readCases } from "./support/cases.ts";

interface Case {
  readonly name: string;
  readonly document: string;
  readonly valid: boolean;
  readonly problems: readonly { readonly code?: string; readonly path: string }[];
  readonly hint?: string;
  readonly absent?: string;
}

const NOW = Date.UTC(2030, 5, 1);
const cases = readCases<Case>("config");

/** What is wrong with our answer; empty when it is right. */
function judge(given: Case): readonly string[] {
  const { findings, document } = parseDocument(given.document, { nowMs: NOW, file: "config.yaml" });
  const errors = findings.filter(({ severity }) => severity === "error");
  const wrong: string[] = [];
  const paths = [...new Set(errors.map(({ path }) => path))].sort();
  const wanted = given.problems.map(({ path }) => path);
  if (JSON.stringify(paths) !== JSON.stringify(wanted))
    wrong.push(`paths ${paths.join(" ")} instead of ${wanted.join(" ")}`);
  if ((document !== undefined) !== given.valid) wrong.push(`valid: ${document !== undefined}`);
  for (const { code, path } of given.problems) {
    if (code !== undefined && !errors.some((error) => error.path === path && error.code === code)) {
      wrong.push(`no ${code} at ${path}`);
    }
  }
  const texts = errors.map(({ message, hint }) => `${message} ${hint ?? ""}`.toLowerCase());
  if (given.hint !== undefined && !texts.some((text) => text.includes(given.hint?.toLowerCase() ?? ""))) {
    wrong.push(`hint "${given.hint}" is in none of: ${texts.join(" | ")}`);
  }
  const output = findings.map(formatFinding).join("\n") + JSON.stringify(findings);
  if (given.absent !== undefined && output.includes(given.absent)) wrong.push("a secret is in the output");
  if (errors.some(({ line, column }) => line === undefined || column === undefined)) wrong.push("no position");
  return wrong;
}

for (const one of cases) test(`config: ${one.name}`, () => expect(judge(one)).toEqual([]));
