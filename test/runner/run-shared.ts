/** Runs several fast files in one process, which loads and JIT-compiles their common modules only once. */
import { readFileSync, writeFileSync } from "node:fs";
import type { TestFile } from "./files.ts";
import { splitJunitReport, splitTestOutput } from "./report.ts";
import { testOutputBasePath } from "./results.ts";
import { evaluateRun, PART_PATTERNS, runBunTest, type TestFileRun, type TestFileRunOptions } from "./run-file.ts";

/** The results arrive only when the process ends, which can take minutes. */
const PROGRESS_INTERVAL_MS = 30_000;

function formatProgress(log: string, paths: readonly string[]): string {
  const started = [...splitTestOutput(log, paths).keys()];
  return `     …  file ${started.length} of the ${paths.length} in its process: ${started.at(-1) ?? "starting"}`;
}

/** Returns one run for each file. A file that ends or hangs the process fails, and the others run again without it. */
export async function runInSharedProcess(
  files: readonly TestFile[],
  options: TestFileRunOptions,
  print: (line: string) => void,
): Promise<readonly TestFileRun[]> {
  const [first] = files;
  if (first === undefined || options.signal.aborted) return [];
  const paths = files.map(({ path }) => path);
  const logPath = `${testOutputBasePath(options.repository, first.path)}.log`;
  const progress = setInterval(() => print(formatProgress(readFileSync(logPath, "utf8"), paths)), PROGRESS_INTERVAL_MS);
  const whole = await runBunTest([first, ...files.slice(1)], options, PART_PATTERNS.fast).finally(() =>
    clearInterval(progress),
  );
  const outputs = splitTestOutput(whole.output, paths);
  for (const [path, output] of outputs) writeFileSync(`${testOutputBasePath(options.repository, path)}.log`, output);
  const lastPath = [...outputs.keys()].at(-1);
  const last = files.find(({ path }) => path === lastPath) ?? first;
  if (whole.xml === undefined || whole.isOverBudget) {
    const others = files.filter((file) => file !== last);
    const failed = evaluateRun(last, { ...whole, xml: undefined, output: outputs.get(last.path) ?? whole.output });
    return [failed, ...(await runInSharedProcess(others, options, print))];
  }

  const reports = splitJunitReport(whole.xml);
  const evaluate = (file: TestFile, exitCode: number | null): TestFileRun =>
    evaluateRun(file, {
      ...whole,
      ...(reports.get(file.path) ?? { xml: "", seconds: 0 }),
      exitCode,
      output: outputs.get(file.path) ?? "",
      pattern: file.part && PART_PATTERNS[file.part],
    });
  // The report omits errors that are thrown outside a test.
  const runs = files.map((file) => evaluate(file, /^# Unhandled error/m.test(outputs.get(file.path) ?? "") ? 1 : 0));
  const isExitExplained = whole.exitCode === 0 || runs.some(({ verdict }) => verdict.failed > 0);
  return isExitExplained ? runs : files.map((file) => evaluate(file, whole.exitCode));
}
