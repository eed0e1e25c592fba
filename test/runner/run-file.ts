/** Runs one test file in a process group of its own. The verdict comes from its JUnit report, not from what it prints. */
import { closeSync, existsSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ENTER_CONTRACT_NETWORK } from "../contract/network.ts";
import type { CaseFilter } from "./choose.ts";
import type { Environment } from "./environment.ts";
import type { TestFile } from "./files.ts";
import { isPrerequisiteMet } from "./needs.ts";
import { listJunitCaseNames, type TestProcessOutcome, evaluateTestFile, type TestFileVerdict } from "./report.ts";
import { testOutputBasePath } from "./results.ts";

export interface TestFileRunOptions {
  readonly repository: string;
  readonly envFor: (file: TestFile) => Environment;
  readonly cases: CaseFilter | undefined;
  /** Kills the file and everything it started. */
  readonly signal: AbortSignal;
}

export interface TestFileRun {
  readonly file: TestFile;
  readonly verdict: TestFileVerdict;
  readonly output: string;
  readonly seconds: number;
}

interface BunTestRun extends TestProcessOutcome {
  readonly output: string;
  readonly seconds: number;
}

const NO_CASE = /(?!)/;

/** These select each tier's cases in a mixed file. Every name matches exactly one of them. */
export const PART_PATTERNS = { fast: /^(?![\s\S]*\[needs )/, system: /\[needs / } as const;

/** The limits only catch hangs. They are generous because a loaded machine is many times slower. */
const CASE_TIMEOUT_MS = 120_000;
const BUDGET_PER_EXTRA_FILE_SECONDS = 10;

/** Unlike `RegExp.escape`, this keeps the pattern readable in Bun's messages. */
const escapePattern = (text: string): string => text.replaceAll(/[\\^$.*+?()[\]{}|]/g, "\\$&");

function killGroup(pid: number): void {
  try {
    process.kill(-pid, "SIGKILL");
  } catch {
    // The group has already ended.
  }
}

/** Runs the files in one `bun test` process. Its log and report are named after the first file. */
export async function runBunTest(
  files: readonly [TestFile, ...TestFile[]],
  { repository, envFor, signal }: TestFileRunOptions,
  pattern?: RegExp,
): Promise<BunTestRun> {
  const startedMs = performance.now();
  const base = testOutputBasePath(repository, files[0].path);
  const budgetSeconds =
    Math.max(...files.map((file) => file.budgetSeconds)) + BUDGET_PER_EXTRA_FILE_SECONDS * (files.length - 1);
  const report = `${base}.xml`;
  rmSync(report, { force: true });
  // After a run with sudo, the old logs can be removed but not overwritten.
  for (const { path } of files) rmSync(`${testOutputBasePath(repository, path)}.log`, { force: true });
  const argv = [
    process.execPath,
    "test",
    files.length > 1 ? "--no-isolate" : "--isolate",
    `--timeout=${CASE_TIMEOUT_MS}`,
  ];
  if (pattern !== undefined) argv.push("--pass-with-no-tests", `--test-name-pattern=${pattern.source}`);
  argv.push("--reporter=junit", `--reporter-outfile=${report}`, ...files.map(({ path }) => `./${path}`));
  // Output goes to a file, because a process that a test leaves running could hold a pipe open for ever.
  const log = openSync(`${base}.log`, "w");
  const env = envFor(files[0]);
  if (files[0].path.startsWith("test/contract/") && env["K0S"] !== undefined && isPrerequisiteMet("root"))
    argv.unshift(...ENTER_CONTRACT_NETWORK);
  const child = Bun.spawn(argv, { cwd: repository, stdin: "ignore", stdout: log, stderr: log, detached: true, env });
  const kill = (): void => killGroup(child.pid);
  signal.addEventListener("abort", kill);
  if (signal.aborted) kill();
  let isOverBudget = false;
  const timer = setTimeout(() => {
    isOverBudget = true;
    kill();
  }, budgetSeconds * 1000);
  await child.exited;
  clearTimeout(timer);
  signal.removeEventListener("abort", kill);
  kill();
  closeSync(log);
  return {
    exitCode: child.exitCode,
    isOverBudget,
    budgetSeconds,
    xml: existsSync(report) ? readFileSync(report, "utf8") : undefined,
    pattern,
    output: readFileSync(`${base}.log`, "utf8"),
    seconds: (performance.now() - startedMs) / 1000,
  };
}

async function runThrough(file: TestFile, options: TestFileRunOptions, text: string): Promise<BunTestRun> {
  // A run that selects no case lists them all. It runs no hooks, so its temporary files are removed here.
  const directory = mkdtempSync(join(tmpdir(), "corium-list-"));
  const listing = await runBunTest(
    [file],
    { ...options, envFor: () => ({ ...options.envFor(file), TMPDIR: directory }) },
    NO_CASE,
  );
  rmSync(directory, { recursive: true, force: true });
  const names = listJunitCaseNames(listing.xml ?? "");
  const selected = names.slice(0, names.findLastIndex((name) => name.includes(text)) + 1);
  if (selected.length === 0) return listing;
  return runBunTest([file], options, new RegExp(`(?:^| )(?:${selected.map(escapePattern).join("|")})$`));
}

export function evaluateRun(file: TestFile, run: BunTestRun): TestFileRun {
  const verdict = evaluateTestFile(run, file.kind === "fast" ? undefined : isPrerequisiteMet);
  return { file, verdict, output: run.output.trimEnd(), seconds: run.seconds };
}

export async function runTestFile(file: TestFile, options: TestFileRunOptions): Promise<TestFileRun> {
  const { cases } = options;
  if (cases?.includesEarlier === true) return evaluateRun(file, await runThrough(file, options, cases.text));
  const pattern = cases === undefined ? file.part && PART_PATTERNS[file.part] : new RegExp(escapePattern(cases.text));
  return evaluateRun(file, await runBunTest([file], options, pattern));
}
