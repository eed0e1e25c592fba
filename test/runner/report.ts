/** Evaluates the JUnit report of `bun test`, file by file. The code is pure. */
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
    else if (isSelected(name)) skipped.push(name);
  }
  return { passed, failed, skipped };
}

export interface JunitFileReport {
  readonly xml: string;
  readonly seconds: number;
}

/** Splits the report of several files by path. Bun indents the suite of a file by two spaces, and its groups by more. */
export function splitJunitReport(xml: string): ReadonlyMap<string, JunitFileReport> {
  const suites = xml.matchAll(/^ {2}<testsuite name="([^"]*)"[^>]* time="([^"]*)"[\s\S]*?^ {2}<\/testsuite>/gm);
  return new Map(
    [...suites].map(([suite, path = "", time]) => [unescape(path), { xml: suite, seconds: Number(time) }]),
  );
}

/** Splits the output of several files by path, in the order in which they started. */
export function splitTestOutput(output: string, paths: readonly string[]): ReadonlyMap<string, string> {
  const outputs = new Map<string, string>();
  let current: string | undefined;
  for (const line of output.split("\n")) {
    // On GitHub, Bun starts each heading with a command that folds the section.
    const heading = /^(?:::group::)?(.*):$/.exec(line)?.[1];
    if (heading !== undefined && paths.includes(heading)) current = heading;
    if (current !== undefined) outputs.set(current, `${outputs.get(current) ?? ""}${line}\n`);
  }
  return outputs;
}

export interface TestProcessOutcome {
  /** The text of the JUnit report, if one was written. */
  readonly xml?: string | undefined;
  readonly exitCode: number | null;
  readonly isOverBudget: boolean;
  readonly budgetSeconds: number;
  /** The name filter, when only some cases were run. */
  readonly pattern?: RegExp | undefined;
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
 * its budget, or skipped a test that could have run. Without `isMet`, as in the fast tier, every skip is a failure.
 */
export function evaluateTestFile(outcome: TestProcessOutcome, isMet?: (need: string) => boolean): TestFileVerdict {
  const { xml, pattern } = outcome;
  const report = xml === undefined ? undefined : parseJunitReport(xml, (name) => pattern?.test(name) ?? true);
  const problems = (report?.failed ?? []).map((name) => `failed: ${name}`);
  const reasons: string[] = [];
  for (const name of report?.skipped ?? []) {
    const needs = parsePrerequisites(name);
    if (isMet === undefined) problems.push(`skipped in the fast tier; declare it with testNeeding(["…"]): ${name}`);
    else if (needs === undefined) problems.push(`skipped without a reason: name it, [needs …]: ${name}`);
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
