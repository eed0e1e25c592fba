/**
 * Makes a local copy of a volume as of one point in time, so that its pods need not wait for the upload. Files that have
 * not changed lately are copied while the pods run. The pause then replaces those that changed meanwhile, and adds the rest.
 */
import { dirname } from "node:path";
import { type PauseOutcome, withPodsPaused } from "../../k0s/pods/pause.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ExecResult, Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { describeToolFailure, WALK_TIMEOUT_MS } from "../space/usage.ts";
import { toStagePath } from "./model.ts";

type Outcome<T = void> = Promise<Result<T, AppError>>;

export interface ListedFile {
  /** Relative to the listed directory. */
  readonly path: string;
  readonly sizeBytes: number;
  readonly changedAtMs: number;
  readonly links: number;
  /** The inode and its ctime, which no pod can set. */
  readonly version: string;
  /** The type, size and mtime, which a complete copy has too. */
  readonly shape: string;
}

/** This is enough for about 300,000 files. */
const MAX_LISTING_BYTES = 32 * 1024 * 1024;
/** A file that was written this recently will probably be written again before the pause. */
const BUSY_MS = 60_000;
const COPY_TIMEOUT_MS = 12 * 60 * 60_000;
/** Without the last option, cp ignores a failure to copy extended attributes. XFS shares the blocks instead of copying them. */
const CP = ["cp", "--archive", "--one-file-system", "--reflink=auto", "--preserve=xattr"];
/** A name that is not UTF-8 has this character after decoding, and cannot be passed back to a program. */
const UNDECODABLE = "\uFFFD";

const stagingFailure = (result: ExecResult): Result<never, AppError> => fail("exec", describeToolFailure(result));

async function run(host: Host, argv: readonly string[], signal?: AbortSignal, paths?: readonly string[]): Outcome {
  const stdin = paths?.map((path) => `${path}\0`).join("");
  const result = await host.exec({
    argv,
    timeoutMs: COPY_TIMEOUT_MS,
    ...(signal && { signal }),
    ...(stdin && { stdin }),
  });
  return result.exitCode === 0 ? ok(undefined) : stagingFailure(result);
}

const forEachPathIn = (directory: string): readonly string[] => ["env", `--chdir=${directory}`, "xargs", "-0", "-r"];

/** Lists everything but directories. */
export async function listFiles(host: Host, directory: string, signal?: AbortSignal): Outcome<readonly ListedFile[]> {
  const format = "%i %C@ %n %y %s %T@ %P\\0";
  const argv = ["find", directory, "-xdev", "-ignore_readdir_race", "!", "-type", "d", "-printf", format];
  const limits = { timeoutMs: WALK_TIMEOUT_MS, maxOutputBytes: MAX_LISTING_BYTES };
  const result = await host.exec({ argv, ...limits, ...(signal && { signal }) });
  if (result.truncated) return fail("exec", "it has too many files");
  // A directory that vanishes during the walk gives status 1. A file that is missing here is copied during the pause.
  if (result.exitCode !== 0 && !/^(.*: No such file or directory\n)+$/.test(result.stderr))
    return stagingFailure(result);
  const entries = result.stdout.matchAll(/(\d+ (\S+)) (\d+) (\S (\d+) \S+) ([^\0]*)\0/g);
  return ok(
    Array.from(entries, ([, version = "", changed, links, shape = "", size, path = ""]) => ({
      path,
      version,
      shape,
      sizeBytes: Number(size),
      links: Number(links),
      changedAtMs: Number(changed) * 1000,
    })),
  );
}

/** Hard links are left for the pause, because only a single call to cp keeps them. */
export function selectFilesToCopyEarly(files: readonly ListedFile[], nowMs: number): readonly ListedFile[] {
  const idle = files.filter(
    ({ path, shape, links, changedAtMs }) =>
      shape.startsWith("f") && links === 1 && changedAtMs < nowMs - BUSY_MS && !path.includes(UNDECODABLE),
  );
  // A pod that renames during the walk can get a name listed as a file and as a directory. If it then makes that name a
  // symbolic link, cp would write through the link.
  const byPath = new Map(idle.map((file) => [file.path, file]));
  const isBelowFile = (path: string): boolean =>
    path.includes("/") && (byPath.has(dirname(path)) || isBelowFile(dirname(path)));
  return [...byPath.values()].filter(({ path }) => !isBelowFile(path));
}

/** Returns what the stage holds afterwards. */
async function copyEarly(
  host: Host,
  path: string,
  files: readonly ListedFile[],
  signal: AbortSignal,
): Outcome<readonly ListedFile[]> {
  const stage = toStagePath(path);
  const created = await host.files.mkdir(dirname(stage), { mode: 0o700 });
  const emptied = created.ok ? await run(host, ["rm", "-rf", "--one-file-system", stage]) : created;
  const ready = emptied.ok ? await host.files.mkdir(stage, { mode: 0o700 }) : emptied;
  // After a flush, the next write to a mapped page changes its file's ctime.
  const flushed = ready.ok ? await run(host, ["sync", "--file-system", path], signal) : ready;
  if (!flushed.ok || files.length === 0) return flushed.ok ? ok([]) : flushed;
  // Files may vanish meanwhile, so only the listing afterwards says what was copied.
  const argv = [...forEachPathIn(path), ...CP, "--parents", `--target-directory=${stage}`, "--"];
  await run(
    host,
    argv,
    signal,
    files.map((file) => file.path),
  );
  // The kernel would slow the pause down if much were still unwritten.
  const written = await run(host, ["sync", "--file-system", path, stage], signal);
  return written.ok ? listFiles(host, stage, signal) : written;
}

async function removeOutdated(
  host: Host,
  path: string,
  { early, staged }: Readonly<Record<"early" | "staged", readonly ListedFile[]>>,
  signal: AbortSignal,
): Outcome {
  const now = staged.length === 0 ? ok([]) : await listFiles(host, path, signal);
  if (!now.ok) return now;
  const versions = new Map(early.map((file) => [file.path, file.version]));
  const unchanged = now.value.filter((file) => versions.get(file.path) === file.version);
  const shapes = new Map(unchanged.map((file) => [file.path, file.shape]));
  const outdated = staged.flatMap((file) => (shapes.get(file.path) === file.shape ? [] : file.path));
  if (outdated.some((name) => name.includes(UNDECODABLE)))
    return fail("exec", "its files were renamed while it was copied");
  const stage = toStagePath(path);
  const removed = await run(host, [...forEachPathIn(stage), "rm", "--"], signal, outdated);
  return removed.ok ? run(host, ["find", stage, "-mindepth", "1", "-type", "d", "-empty", "-delete"], signal) : removed;
}

/** Fills the stage of `path`. `files` is its listing from just before. `error.code` is `exec` if a local program failed. */
export async function fillStage(
  host: Host,
  {
    path,
    files,
    maxPauseMs,
  }: { readonly path: string; readonly files: readonly ListedFile[]; readonly maxPauseMs: number },
  stop: AbortSignal,
): Outcome<PauseOutcome<void>> {
  const early = selectFilesToCopyEarly(files, host.clock.nowMs());
  const staged = await copyEarly(host, path, early, stop);
  if (!staged.ok) return fail("exec", staged.error.message);
  return withPodsPaused(host, { directory: path, timeoutMs: maxPauseMs }, async (pauseEnded) => {
    const signal = AbortSignal.any([pauseEnded, stop]);
    const removed = await removeOutdated(host, path, { early, staged: staged.value }, signal);
    // What is left in the stage has its original's mtime, so --update skips it.
    const argv = [...CP, "--update", "--no-target-directory", "--", path, toStagePath(path)];
    return removed.ok ? run(host, argv, signal) : removed;
  });
}

/** Deletes the stages of `path` and of its neighbors. */
export const removeStages = (host: Host, path: string): Outcome =>
  run(host, ["rm", "-rf", "--one-file-system", "--", dirname(toStagePath(path))]);
