/**
 * Makes writes visible to a program that detects changed files by their timestamps. The kernel sets a file's times when
 * a write() begins, and for mmap only when a clean page becomes dirty. A file can therefore change after it was copied
 * and still keep the times that the copy recorded.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";

const TIMEOUT_MS = 30 * 60_000;
/** File times come from a coarse clock, and a write() may already be under way. */
const MARGIN_MS = 2000;

/** Gives a new ctime to each file that was written since the tracking started. Contents and mtimes do not change. */
export type MarkWrittenFiles = (signal?: AbortSignal) => Promise<Result<void, AppError>>;

/**
 * Flushes the directory's filesystem, so that the next write to any mapped page updates the file's times. Call this
 * before the live copy. Call the returned function in the pause before the second copy, and again after the pause, so
 * that the next backup does not trust those files' times either.
 */
export async function trackWrittenFiles(host: Host, directory: string): Promise<Result<MarkWrittenFiles, AppError>> {
  const run = async (action: string, argv: readonly string[], signal?: AbortSignal): ReturnType<MarkWrittenFiles> => {
    const result = await host.exec({ argv, timeoutMs: TIMEOUT_MS, ...(signal && { signal }) });
    const reason = result.stderr.split("\n")[0] || `${argv[0]} did not finish`;
    return result.exitCode === 0 ? ok(undefined) : fail("exec", `failed to ${action} ${directory}: ${reason}`);
  };
  const since = `@${((host.clock.nowMs() - MARGIN_MS) / 1000).toFixed(3)}`;
  const flushed = await run("flush", ["sync", "--file-system", directory]);
  if (!flushed.ok) return flushed;
  const find = ["find", "-H", directory, "-xdev", "-ignore_readdir_race", "-type", "f", "-newerct", since];
  const touch = ["touch", "--time=atime", "--no-create", "--no-dereference"];
  return ok((signal) => run("mark the changed files in", [...find, "-exec", ...touch, "{}", "+"], signal));
}
