/** Runs the selected files, records their results and prints the closing lines. */
import { createHash } from "node:crypto";
import { mkdirSync, renameSync, statSync } from "node:fs";
import { join } from "node:path";
import { retryOnEmulatorFault } from "../../sandbox/qemu/qemu.ts";
import { EMULATOR_FAULT_MESSAGE } from "../../sandbox/qemu/serial.ts";
import { DEFAULT_TEST_SEED, parsePrintedSeeds } from "../support/seed.ts";
import type { TestSelection } from "./choose.ts";
import { createTestEnvironment, type Environment } from "./environment.ts";
import type { TestFile } from "./files.ts";
import { scanTestInputs, type TestFileInputs } from "./inputs.ts";
import { isPrerequisiteMet } from "./needs.ts";
import {
  describeCommit,
  DIRTY_COMMIT_SUFFIX,
  type TestFileResult,
  formatResultsTable,
  canReuseTestResult,
  testOutputBasePath,
  readTestResult,
  writeTestResult,
} from "./results.ts";
import { type TestFileRun, type TestFileRunOptions, runTestFile } from "./run-file.ts";
import { runInSharedProcess } from "./run-shared.ts";
import { runTestSchedule } from "./schedule.ts";
import { formatFirstFailure, formatSlowestFiles, printTotals, type TestSummaryContext } from "./summary.ts";

export interface TestRunContext extends TestSummaryContext {
  readonly repository: string;
  readonly env: Environment;
  /** The builds return the variables that tell test files where the image is. */
  readonly buildContainerNodeRootfs: () => Promise<Environment>;
  readonly buildVmImage: () => Promise<Environment>;
}

/** Hashes the inputs of a file together with the variables that change what it does. */
function fingerprintOf(file: TestFile, { hash, usesK0s }: TestFileInputs, env: Environment): string {
  const settings = Object.entries(env)
    .filter(([name]) => /^(CORIUM_|K0S$)/.test(name) && (usesK0s || !name.startsWith("CORIUM_K0S")))
    .toSorted(([a], [b]) => a.localeCompare(b))
    .map(([name, value = ""]) => {
      // A variable may name a file, such as k0s, that is replaced under the same name.
      const stat = value.includes("/") ? statSync(value, { throwIfNoEntry: false }) : undefined;
      return [name, value, stat?.size, stat?.mtimeMs];
    });
  return createHash("sha256")
    .update(JSON.stringify([hash, file.part, settings]))
    .digest("hex");
}

function formatRun({ file, verdict, output, seconds }: TestFileRun, count: string): readonly string[] {
  const seeds = parsePrintedSeeds(output).map((seed) => `, seed ${seed}`);
  const word = verdict.failed > 0 ? "FAIL" : "ok  ";
  const details = [...output.split("\n").map((line) => `| ${line}`), ...verdict.problems];
  return [
    `${seconds.toFixed(1).padStart(6)}s ${word} ${count.padStart(7)}  ${file.path} (${verdict.passed}${seeds.join("")})`,
    ...verdict.reasons.map((reason) => `          skipped: ${reason}`),
    ...(verdict.failed > 0 ? details.map((line) => `        ${line}`) : []),
  ];
}

/** Returns the exit status. The last line it prints is always `N passed, N failed[, N skipped]`. */
export async function runTests(choice: TestSelection, context: TestRunContext): Promise<number> {
  const { repository, print, signal } = context;
  const { files, cases, seed } = choice;
  const startedMs = performance.now();
  mkdirSync(join(repository, "out/test"), { recursive: true });
  const settings = { ...context.env, ...(seed !== undefined && { CORIUM_SEED: String(seed) }) };
  let env: Environment = settings;
  using environment = createTestEnvironment();
  const runOptions: TestFileRunOptions = {
    repository,
    envFor: (file) => ({ ...env, ...environment.variablesFor(file) }),
    cases,
    signal,
  };
  const commit = describeCommit(repository);
  const inputsOf = scanTestInputs(repository);
  const seedLine =
    seed === undefined
      ? `seed ${DEFAULT_TEST_SEED}, except where a file's line shows its own; --seed N replaces them all`
      : `seed ${seed} for every file; repeat this run with --seed ${seed}`;
  print(`commit ${commit}, ${seedLine}`);

  const results = new Map<string, TestFileResult>();
  for (const file of choice.isResumable && !choice.isFresh ? files : []) {
    const result = readTestResult(repository, file.path);
    if (
      result !== undefined &&
      canReuseTestResult(result, fingerprintOf(file, inputsOf(file), settings), isPrerequisiteMet)
    )
      results.set(file.path, result);
  }
  const failures: string[] = [];
  const reused = results.size;
  if (reused > 0) print(`${reused} files passed earlier with the same inputs and are not run again`);

  async function run(file: TestFile): Promise<void> {
    if (signal.aborted) return;
    if (file.kind === "vm" || file.kind === "container")
      print(`     …  ${file.path} (at most ${file.budgetSeconds} s)`);
    const fileRun = await retryOnEmulatorFault(() => runTestFile(file, runOptions), {
      isBroken: ({ verdict, output }) =>
        !signal.aborted && verdict.failed > 0 && output.includes(EMULATOR_FAULT_MESSAGE),
      again: ({ verdict }) => {
        print(`        ${file.path}: ${EMULATOR_FAULT_MESSAGE}; running the whole file again, after`);
        for (const problem of verdict.problems) print(`        ${problem}`);
        const log = `${testOutputBasePath(repository, file.path)}.log`;
        renameSync(log, `${log}.broken`);
      },
    });
    record(fileRun);
  }

  async function runShared(batch: readonly TestFile[]): Promise<void> {
    const checkedInputs = new Map<string, boolean>();
    if (cases !== undefined) for (const file of batch) await run(file);
    else for (const fileRun of await runInSharedProcess(batch, runOptions, print)) record(fileRun, checkedInputs);
  }

  function record(fileRun: TestFileRun, checkedInputs = new Map<string, boolean>()): void {
    const { file, seconds } = fileRun;
    // A file that was stopped has neither passed nor failed.
    if (signal.aborted) return;
    const inputs = inputsOf(file);
    const wasEdited = inputs.haveChanged(checkedInputs);
    const { passed, failed, reasons } = fileRun.verdict;
    const result: TestFileResult = {
      commit: wasEdited && !commit.endsWith(DIRTY_COMMIT_SUFFIX) ? `${commit}${DIRTY_COMMIT_SUFFIX}` : commit,
      fingerprint: wasEdited ? "" : fingerprintOf(file, inputs, settings),
      seconds,
      passed,
      failed,
      skips: reasons,
    };
    results.set(file.path, result);
    if (failed > 0) failures.push(...formatFirstFailure(file.path, fileRun.output));
    // Passing some cases says nothing about the whole file, but failing one does.
    if (cases === undefined || failed > 0) writeTestResult(repository, file.path, result);
    for (const line of formatRun(fileRun, `${results.size}/${files.length}`)) print(line);
  }

  const stopped = new Promise<undefined>((resolve) => {
    signal.addEventListener("abort", () => resolve(undefined));
  });
  async function build(what: string, make: () => Promise<Environment>): Promise<boolean> {
    if (signal.aborted) return false;
    print(`     …  building ${what}`);
    try {
      env = { ...env, ...(await Promise.race([make(), stopped])) };
      return true;
    } catch (error) {
      if (!signal.aborted) print(String(error));
      return false;
    }
  }

  await runTestSchedule(
    files.filter(({ path }) => !results.has(path)),
    {
      jobs: choice.jobs,
      isK0sReal: context.k0s?.isReal === true,
      run,
      runShared,
      buildContainerNodeRootfs: () => build("the image of the container tests", context.buildContainerNodeRootfs),
      buildVmImage: () => build("the image and the installed disk of the virtual machines", context.buildVmImage),
    },
  );

  const minutes = ((performance.now() - startedMs) / 60_000).toFixed(1);
  const earlier = reused > 0 ? `; the totals include ${reused} earlier results` : "";
  const paths = files.map(({ path }) => path);
  if (files.length > 1) for (const line of failures) print(line);
  if (choice.isResumable) for (const line of formatResultsTable(paths, results)) print(line);
  for (const line of formatSlowestFiles(results)) print(line);
  print(`${results.size - reused} of ${files.length} test files ran, in ${minutes} min${earlier}`);
  print(seedLine);
  return printTotals(choice, context, results);
}
