/** Prints the lines that end a run. */
import type { TestSelection } from "./choose.ts";
import type { TestFileResult } from "./results.ts";
import { describeTiersNotRun } from "./tiers.ts";

export interface TestSummaryContext {
  readonly print: (line: string) => void;
  readonly signal: AbortSignal;
  /** Undefined when no selected file runs a k0s. */
  readonly k0s: { readonly isReal: boolean; readonly name: string } | undefined;
}

const EXIT_STOPPED = 130;
const SLOWEST_FILES_SHOWN = 10;
const FAILURE_LINES_SHOWN = 40;

/** Repeats the output that led up to a file's first failed case, because CI services show only the end of a long log. */
export function formatFirstFailure(path: string, output: string): readonly string[] {
  const lines = output.trimEnd().split("\n");
  const end = lines.findIndex((line) => line.startsWith("(fail) ")) + 1 || lines.length;
  const shown = lines.slice(Math.max(0, end - FAILURE_LINES_SHOWN), end);
  return [`first failure in ${path}:`, ...shown.map((line) => `        | ${line}`)];
}

export function formatSlowestFiles(results: ReadonlyMap<string, TestFileResult>): readonly string[] {
  if (results.size < 2) return [];
  const slowest = [...results].toSorted(([, a], [, b]) => b.seconds - a.seconds).slice(0, SLOWEST_FILES_SHOWN);
  return ["slowest files:", ...slowest.map(([path, { seconds }]) => `${seconds.toFixed(1).padStart(6)}s  ${path}`)];
}

function describeK0s({ isReal, name }: NonNullable<TestSummaryContext["k0s"]>, skipped: number): readonly string[] {
  const cases = `${skipped} container ${skipped === 1 ? "case was" : "cases were"} skipped`;
  if (isReal) return [`container tests used the real k0s: ${name}${skipped > 0 ? `; ${cases}` : ""}`];
  return [
    "container tests used the k0s simulator, which is not Kubernetes",
    `cases that need real pods did not run (${cases}); pass --k0s FILE --images FILE to run them`,
  ];
}

/** Prints what failed or did not run and then the totals, and returns the exit status. */
export function printTotals(
  choice: TestSelection,
  { print, signal, k0s }: TestSummaryContext,
  results: ReadonlyMap<string, TestFileResult>,
): number {
  const { files, cases } = choice;
  const sum = (count: (result: TestFileResult) => number, among = files): number =>
    among.flatMap(({ path }) => results.get(path) ?? []).reduce((total, result) => total + count(result), 0);
  const countSkips = ({ skips }: TestFileResult): number => skips.length;
  const finished = cases === undefined ? files.filter(({ path }) => results.has(path)) : [];
  for (const line of describeTiersNotRun(choice.allFiles, finished)) print(line);
  const containers = files.filter(({ kind, path }) => kind === "container" && results.has(path));
  if (k0s !== undefined && containers.length > 0)
    for (const line of describeK0s(k0s, sum(countSkips, containers))) print(line);

  const [passed, skipped] = [sum((result) => result.passed), sum(countSkips)];
  let failed = sum((result) => result.failed);
  for (const [path, result] of results) if (result.failed > 0) print(`failed: ${path}`);
  // An incomplete run must never end with "0 failed".
  if (results.size < files.length || files.length === 0) {
    const resume = choice.isResumable ? "; run the same command again to resume" : "";
    const missing = `${files.length - results.size} test files did not run`;
    print(files.length === 0 ? "no test file was selected" : signal.aborted ? `stopped: ${missing}${resume}` : missing);
    failed += 1;
  } else if (cases !== undefined && passed + failed + skipped === 0) {
    print(`no case of these files has "${cases.text}" in its name`);
    failed += 1;
  }
  print(`${passed} passed, ${failed} failed${skipped === 0 ? "" : `, ${skipped} skipped`}`);
  if (signal.aborted) return EXIT_STOPPED;
  return failed === 0 ? 0 : 1;
}
