/** Evaluates the JUnit report of `bun test` for one file. The code is pure. */
import { parsePrerequisites } from "./needs.ts";

export interface JunitReport {
  readonly passed: number;
  /** The names of the failed tests. */
  readonly failed: readonly string[];
  readonly skipped: readonly string[];
}

const entities: Readonly<Record<string, string>> = { lt: "<", gt: ">", quot: '"', apos: "'", amp: "&" };

const unescape = (text: string): string =>
  text.replaceAll(/&(?:#(\d+)|(\w+));/g, (whole, code?: string, name?: string) =>
    code === undefined ? (entities[name ?? ""] ?? whole) : String.fromCodePoint(Number(code)),
  );

/** Returns the names of all cases in the order of the file, without the names of their groups. */
export const listJunitCaseNames = (xml: string): readonly string[] =>
  [...xml.matchAll(/<testcase name="([^"]*)"/g)].map(([, name = ""]) => unescape(name));

/** Bun reports the cases that a name filter leaves out as skipped; `isSelected` tells them from real skips. */
export function parseJunitReport(xml: string, isSelected: (name: string) => boolean = () => true): JunitReport {
  let passed = 0;
  const failed: string[] = [];
  const skipped: string[] = [];
  for (const match of xml.matchAll(/<testcase\s([^>]*?)(?:\/>|>([\s\S]*?)<\/testcase>)/g)) {
    const attribute = (name: string): string =>
      unescape(new RegExp(`(?:^|\\s)${name}="([^"]*)"`).exec(match[1] ?? "")?.[1] ?? "");
    const group = attribute("classname");
    const name = group === "" ? attribute("name") : `${group} > ${attribute("name")}`;
    const body = match[2] ?? "";
    if (body.includes("<failure") || body.includes("<error")) failed.push(name);
    else if (!body.includes("<skipped")) passed += 1;
    else if (isSelected(attribute("name"))) skipped.push(name);
  }
  return { passed, failed, skipped };
}

export interface TestProcessOutcome {
  /** The text of the JUnit report, if one was written. */
  readonly xml?: string;
  readonly exitCode: number | null;
  readonly isOverBudget: boolean;
  readonly budgetSeconds: number;
  /** The name filter, when only some cases were run. */
  readonly pattern?: RegExp;
}

export interface TestFileVerdict {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
  /** Human-readable reasons why the file failed. */
  readonly problems: readonly string[];
  /** The names of the skipped tests, which include their missing prerequisites. */
  readonly reasons: readonly string[];
}

/**
 * Decides whether a test file passed. Besides failing tests, a file fails if it wrote no report, ran nothing, exceeded
 * its budget, or skipped a test that could have run.
 */
export function evaluateTestFile(outcome: TestProcessOutcome, isMet: (need: string) => boolean): TestFileVerdict {
  const { xml, pattern } = outcome;
  const report = xml === undefined ? undefined : parseJunitReport(xml, (name) => pattern?.test(name) ?? true);
  const problems = (report?.failed ?? []).map((name) => `failed: ${name}`);
  const reasons: string[] = [];
  for (const name of report?.skipped ?? []) {
    const needs = parsePrerequisites(name);
    if (needs === undefined) problems.push(`skipped without a reason: name it, [needs …]: ${name}`);
    else if (needs.every(isMet)) problems.push(`skipped although this machine has ${needs.join(", ")}: ${name}`);
    else reasons.push(name);
  }
  const testFailures = problems.length;
  if (outcome.isOverBudget) problems.push(`over its budget of ${outcome.budgetSeconds} s`);
  else if (report === undefined) problems.push(`ended with ${outcome.exitCode ?? "a signal"} and without a report`);
  else if (report.passed + report.failed.length + report.skipped.length === 0 && pattern === undefined)
    problems.push("holds no test");
  else if (outcome.exitCode !== 0 && report.failed.length === 0)
    problems.push(`every test passed, yet it ended with ${outcome.exitCode ?? "a signal"}`);
  const failed = testFailures + (problems.length > testFailures ? 1 : 0);
  return { passed: report?.passed ?? 0, failed, skipped: reasons.length, problems, reasons };
}
