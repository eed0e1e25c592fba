/** Runs one test file in a process group of its own. The verdict comes from its JUnit report, not from what it prints. */
import { closeSync, existsSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { CaseFilter } from "./choose.ts";
import type { TestFile } from "./files.ts";
import { isPrerequisiteMet } from "./needs.ts";
import { listJunitCaseNames, type TestProcessOutcome, evaluateTestFile, type TestFileVerdict } from "./report.ts";
import { testOutputBasePath } from "./results.ts";

export interface TestFileRunOptions {
  readonly repository: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly cases: CaseFilter | undefined;
  /** Kills the file and everything it started. */
  readonly signal: AbortSignal;
}

export interface TestFileRun {
  readonly verdict: TestFileVerdict;
  readonly output: string;
}

const NO_CASE = /(?!)/;

/** Unlike `RegExp.escape`, this keeps the pattern readable in Bun's messages. */
const escapePattern = (text: string): string => text.replaceAll(/[\\^$.*+?()[\]{}|]/g, "\\$&");

function killGroup(pid: number): void {
  try {
    process.kill(-pid, "SIGKILL");
  } catch {
    // The group has already ended.
  }
}

async function runBun(
  file: TestFile,
  { repository, env, signal }: TestFileRunOptions,
  pattern?: RegExp,
): Promise<TestProcessOutcome> {
  const base = testOutputBasePath(repository, file.path);
  const report = `${base}.xml`;
  rmSync(report, { force: true });
  const argv = [process.execPath, "test", "--isolate", "--timeout", file.kind === "fast" ? "60000" : "120000"];
  if (pattern !== undefined) argv.push("--pass-with-no-tests", `--test-name-pattern=${pattern.source}`);
  argv.push("--reporter=junit", `--reporter-outfile=${report}`, `./${file.path}`);
  // Output goes to a file, because a process that a test leaves running could hold a pipe open for ever.
  const log = openSync(`${base}.log`, "w");
  const child = Bun.spawn(argv, { cwd: repository, stdin: "ignore", stdout: log, stderr: log, detached: true, env });
  const kill = (): void => killGroup(child.pid);
  signal.addEventListener("abort", kill);
  if (signal.aborted) kill();
  let isOverBudget = false;
  const timer = setTimeout(() => {
    isOverBudget = true;
    kill();
  }, file.budgetSeconds * 1000);
  await child.exited;
  clearTimeout(timer);
  signal.removeEventListener("abort", kill);
  kill();
  closeSync(log);
  return {
    exitCode: child.exitCode,
    isOverBudget,
    budgetSeconds: file.budgetSeconds,
    ...(existsSync(report) && { xml: readFileSync(report, "utf8") }),
    ...(pattern !== undefined && { pattern }),
  };
}

async function runThrough(file: TestFile, options: TestFileRunOptions, text: string): Promise<TestProcessOutcome> {
  // A run that selects no case lists them all. It runs no hooks, so its temporary files are removed here.
  const directory = mkdtempSync(join(tmpdir(), "corium-list-"));
  const listing = await runBun(file, { ...options, env: { ...options.env, TMPDIR: directory } }, NO_CASE);
  rmSync(directory, { recursive: true, force: true });
  const names = listJunitCaseNames(listing.xml ?? "");
  const selected = names.slice(0, names.findLastIndex((name) => name.includes(text)) + 1);
  if (selected.length === 0) return listing;
  return runBun(file, options, new RegExp(`(?:^| )(?:${selected.map(escapePattern).join("|")})$`));
}

export async function runTestFile(file: TestFile, options: TestFileRunOptions): Promise<TestFileRun> {
  const { cases, repository } = options;
  const outcome =
    cases?.includesEarlier === true
      ? await runThrough(file, options, cases.text)
      : await runBun(file, options, cases && new RegExp(escapePattern(cases.text)));
  const output = readFileSync(`${testOutputBasePath(repository, file.path)}.log`, "utf8").trimEnd();
  return { verdict: evaluateTestFile(outcome, isPrerequisiteMet), output };
}
