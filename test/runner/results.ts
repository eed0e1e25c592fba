/** Keeps the last result of each test file in out/test, so that `./dev test --all` can resume and show its table. */
import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { parsePrerequisites } from "./needs.ts";

const resultSchema = z.object({
  /** The commit that the file ran on, in the format of `describeCommit`. */
  commit: z.string(),
  /** Identifies the inputs and settings of the run. It is empty when the result must not be reused. */
  fingerprint: z.string(),
  seconds: z.number(),
  passed: z.number(),
  failed: z.number(),
  /** The names of the skipped cases, with their needs. */
  skips: z.array(z.string()).readonly(),
});
export type TestFileResult = z.infer<typeof resultSchema>;

export const DIRTY_COMMIT_SUFFIX = "+dirty";

/** Returns the path, without an extension, of a test file's log, report and result. */
export const testOutputBasePath = (repository: string, path: string): string =>
  join(repository, "out/test", path.replaceAll("/", "_"));

/** Reads a test file's last result. A missing or corrupt result counts as not run. */
export function readTestResult(repository: string, path: string): TestFileResult | undefined {
  try {
    return resultSchema.parse(JSON.parse(readFileSync(`${testOutputBasePath(repository, path)}.json`, "utf8")));
  } catch {
    return undefined;
  }
}

export function writeTestResult(repository: string, path: string, result: TestFileResult): void {
  const target = `${testOutputBasePath(repository, path)}.json`;
  writeFileSync(`${target}.${process.pid}`, `${JSON.stringify(result)}\n`);
  renameSync(`${target}.${process.pid}`, target);
}

/** A pass can be reused while its inputs are unchanged and its skipped cases still cannot run. */
export const canReuseTestResult = (
  result: TestFileResult,
  fingerprint: string,
  isMet: (need: string) => boolean,
): boolean =>
  result.failed === 0 &&
  result.fingerprint === fingerprint &&
  result.skips.every((name) => parsePrerequisites(name)?.every(isMet) === false);

/** Returns the short hash of HEAD, marked when the tree has uncommitted changes or untracked files. */
export function describeCommit(repository: string): string {
  if (Bun.which("git") === null) return "unknown";
  const git = (...argv: string[]) => Bun.spawnSync(["git", ...argv], { cwd: repository });
  const [head, status] = [git("rev-parse", "--short", "HEAD"), git("status", "--porcelain", "-unormal")];
  if (!head.success || !status.success) return "unknown";
  return `${head.stdout.toString().trim()}${status.stdout.length > 0 ? DIRTY_COMMIT_SUFFIX : ""}`;
}

/** Formats one row for each of `paths`. */
export function formatResultsTable(
  paths: readonly string[],
  results: ReadonlyMap<string, TestFileResult>,
): readonly string[] {
  const row = (result: string, commit: string, counts: readonly (number | string)[], path: string): string =>
    `${result.padEnd(8)} ${commit.padEnd(16)} ${counts.map((count) => String(count).padStart(7)).join(" ")}  ${path}`;
  const rows = paths.map((path) => {
    const result = results.get(path);
    if (result === undefined) return row("not run", "-", ["-", "-", "-", "-"], path);
    const { commit, passed, failed, skips, seconds } = result;
    const word = failed > 0 ? "FAILED" : passed > 0 ? "passed" : "skipped";
    return row(word, commit, [passed, failed, skips.length, Math.round(seconds)], path);
  });
  const isDirty = [...results.values()].some(({ commit }) => commit.endsWith(DIRTY_COMMIT_SUFFIX));
  return [
    row("RESULT", "COMMIT", ["PASSED", "FAILED", "SKIPPED", "SECONDS"], "FILE"),
    ...rows,
    ...(isDirty ? [`${DIRTY_COMMIT_SUFFIX}: the file ran on that commit plus uncommitted changes`] : []),
  ];
}
