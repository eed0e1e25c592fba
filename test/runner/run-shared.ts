/** Runs several fast files in one process, which loads and JIT-compiles their common modules only once. */
import { writeFileSync } from "node:fs";
import type { TestFile } from "./files.ts";
import { splitJunitReport, splitTestOutput } from "./report.ts";
import { testOutputBasePath } from "./results.ts";
import { evaluateRun, PART_PATTERNS, runBunTest, type TestFileRun, type TestFileRunOptions } from "./run-file.ts";

/** Returns one run for each file. A file that ends or hangs the process fails, and the others run again without it. */
export async function runInSharedProcess(
  files: readonly TestFile[],
  options: TestFileRunOptions,
): Promise<readonly TestFileRun[]> {
  const [first] = files;
  if (first === undefined || options.signal.aborted) return [];
  const whole = await runBunTest([first, ...files.slice(1)], options, PART_PATTERNS.fast);
  const outputs = splitTestOutput(
    whole.output,
    files.map(({ path }) => path),
  );
  for (const [path, output] of outputs) writeFileSync(`${testOutputBasePath(options.repository, path)}.log`, output);
  const lastPath = [...outputs.keys()].at(-1);
  const last = files.find(({ path }) => path === lastPath) ?? first;
  if (whole.xml === undefined || whole.isOverBudget) {
    const others = files.filter((file) => file !== last);
    const failed = evaluateRun(last, { ...whole, xml: undefined, output: outputs.get(last.path) ?? whole.output });
    return [failed, ...(await runInSharedProcess(others, options))];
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
