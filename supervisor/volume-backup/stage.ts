/**
 * Makes a local copy of a volume as of one point in time, so that its pods need not wait for the upload. Files that have
 * not changed lately are copied while the pods run. The pause then replaces those that changed meanwhile, and adds the rest.
 *
 * The lists of files stay on the disk beside the stage, because those of 100,000 files would take 170 MiB in this process.
 */
import { dirname } from "node:path";
import { type PauseOutcome, withPodsPaused } from "../../k0s/pods/pause.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { ExecResult, Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { ResticBackupRequest } from "../../restic/model.ts";
import { describeToolFailure, WALK_TIMEOUT_MS } from "../space/usage.ts";
import { toStagePath } from "./model.ts";

type Outcome<T = void> = Promise<Result<T, AppError>>;

/** The paths of the lists. Each entry ends with a file's path relative to the volume, and a zero byte. */
function toListPaths(path: string) {
  const directory = `${dirname(toStagePath(path))}/.corium-lists`;
  return {
    directory,
    idleNames: `${directory}/idle-names`,
    idleAndDirectoryNames: `${directory}/idle-and-directory-names`,
    idleShapes: `${directory}/idle-shapes`,
    idleVersions: `${directory}/idle-versions`,
    stagedShapes: `${directory}/staged-shapes`,
    pausedVersions: `${directory}/paused-versions`,
  };
}

const NAME_FORMAT = "%P\\0";
/** A complete copy has the type, size and mtime of its original. */
const SHAPE_FORMAT = "%y,%s,%T@ %P\\0";
/** No pod can set a file's inode or ctime. */
const VERSION_FORMAT = `%i,%C@,${SHAPE_FORMAT}`;
/** This is enough for the sizes of about 10,000 files. */
const MAX_SIZES_BYTES = 64 * 1024;
/** This is enough for about 300,000 files that change between their early copy and the pause. */
const MAX_OUTDATED_BYTES = 32 * 1024 * 1024;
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

const changedSince = (atMs: number): readonly string[] => ["-newerct", `@${(atMs / 1000).toFixed(3)}`];
const listInto = (list: string, format: string): readonly string[] => ["-fprintf", list, format];

async function walk(
  host: Host,
  directory: string,
  expression: readonly string[],
  signal?: AbortSignal,
): Outcome<ExecResult> {
  const argv = ["find", directory, "-xdev", "-ignore_readdir_race", ...expression];
  const limits = { timeoutMs: WALK_TIMEOUT_MS, maxOutputBytes: MAX_SIZES_BYTES };
  const result = await host.exec({ argv, ...limits, ...(signal && { signal }) });
  // A directory that vanishes gives status 1, and may end the walk early. A file that is missed is copied during the pause.
  const hasOnlyVanished = result.exitCode === 1 && /^(.*: No such file or directory\n)+$/.test(result.stderr);
  return result.exitCode === 0 || hasOnlyVanished ? ok(result) : stagingFailure(result);
}

const escapeRegex = (text: string): string => text.replaceAll(/[\\.*+?^$|()[\]{}]/g, "\\$&");

/** Translates a pattern of `excludeFiles` for find. Unlike restic, find takes `?` for one byte. */
function toExclusionRegex(path: string, pattern: string): string {
  const names = [...(pattern.startsWith("/") ? [] : ["**"]), ...pattern.split("/").filter((name) => name !== "")];
  const toRegex = (name: string): string =>
    `/${name.replaceAll(/./gsu, (character) => (character === "*" ? "[^/]*" : character === "?" ? "[^/]" : escapeRegex(character)))}`;
  return escapeRegex(path) + names.map((name) => (name === "**" ? "(/[^/]+)*" : toRegex(name))).join("");
}

/**
 * Adds up the sizes of the files that have changed since `sinceMs` and are not excluded. Returns Infinity if there are
 * very many. The sum only chooses how to copy; restic alone decides which files a copy has.
 */
export async function measureChangedBytes(
  host: Host,
  { path, excludeFiles = [] }: Pick<ResticBackupRequest, "path" | "excludeFiles">,
  sinceMs: number,
  signal?: AbortSignal,
): Outcome<number> {
  const pruned = excludeFiles.flatMap((pattern) => [
    "-regextype",
    "posix-extended",
    "-regex",
    toExclusionRegex(path, pattern),
    "-prune",
    "-o",
  ]);
  const walked = await walk(
    host,
    path,
    [...pruned, "!", "-type", "d", ...changedSince(sinceMs), "-printf", "%s\\n"],
    signal,
  );
  if (!walked.ok) return walked;
  const { truncated, stdout } = walked.value;
  return ok(truncated ? Infinity : stdout.split("\n").reduce((sum, size) => sum + Number(size), 0));
}

async function sortLists(host: Host, lists: readonly string[], signal: AbortSignal): Outcome {
  for (const list of lists) {
    const limits = ["--buffer-size=32M", `--temporary-directory=${dirname(list)}`];
    const sorted = await run(host, ["sort", "-z", ...limits, `--output=${list}`, list], signal);
    if (!sorted.ok) return sorted;
  }
  return ok(undefined);
}

/** Deletes the staged files whose entries in `list` are not in `valid`. Both lists must be sorted. */
async function removeUnlisted(
  host: Host,
  stage: string,
  { list, valid }: Readonly<Record<"list" | "valid", string>>,
  signal: AbortSignal,
): Outcome {
  const argv = ["comm", "-z", "-23", list, valid];
  const result = await host.exec({ argv, signal, timeoutMs: WALK_TIMEOUT_MS, maxOutputBytes: MAX_OUTDATED_BYTES });
  if (result.exitCode !== 0) return stagingFailure(result);
  if (result.truncated) return fail("exec", "too many of its files changed while it was copied");
  if (result.stdout.includes(UNDECODABLE))
    return fail("exec", "a file whose name is not UTF-8 changed while it was copied");
  const paths = result.stdout
    .split("\0")
    .slice(0, -1)
    .map((entry) => entry.slice(entry.indexOf(" ") + 1));
  return run(host, [...forEachPathIn(stage), "rm", "-rf", "--"], signal, paths);
}

async function createEmptyStage(host: Host, path: string): Outcome {
  const stage = toStagePath(path);
  const removed = await removeStages(host, path);
  return removed.ok
    ? run(host, ["mkdir", "--mode=700", "--", dirname(stage), stage, toListPaths(path).directory])
    : removed;
}

/** Lists the idle files, and returns whether to copy them early. Hard links wait, because only one call to cp keeps them. */
async function listIdleFiles(host: Host, path: string, signal: AbortSignal): Outcome<boolean> {
  const { idleNames, idleAndDirectoryNames, idleShapes, idleVersions } = toListPaths(path);
  const expression = [
    ["-type", "d", ...listInto(idleAndDirectoryNames, NAME_FORMAT), "-o"],
    ["-type", "f", "-links", "1", "!", ...changedSince(host.clock.nowMs() - BUSY_MS)],
    listInto(idleAndDirectoryNames, NAME_FORMAT),
    listInto(idleNames, NAME_FORMAT),
    listInto(idleShapes, SHAPE_FORMAT),
    listInto(idleVersions, VERSION_FORMAT),
  ].flat();
  const walked = await walk(host, path, expression, signal);
  const sorted = walked.ok ? await sortLists(host, [idleAndDirectoryNames, idleShapes, idleVersions], signal) : walked;
  const names = sorted.ok ? await host.files.stat(idleNames) : sorted;
  if (!names.ok) return names;
  if (names.value?.sizeBytes === 0) return ok(false);
  // A pod that renames during the walk can get a name listed twice, or as a file and as a directory. If it then makes
  // that name a symbolic link, cp would write through the link.
  const unique = await run(host, ["sort", "-z", "--check=quiet", "--unique", idleAndDirectoryNames], signal);
  return ok(unique.ok);
}

/** Afterwards, the stage has only directories and complete copies of idle files. */
async function copyIdleFiles(host: Host, path: string, signal: AbortSignal): Outcome {
  const [stage, { idleNames, idleShapes, stagedShapes }] = [toStagePath(path), toListPaths(path)];
  // Files may vanish meanwhile, so only the listing afterwards says what was copied.
  const copy = [...CP, "--parents", `--target-directory=${stage}`, "--"];
  await run(host, [...forEachPathIn(path), `--arg-file=${idleNames}`, ...copy], signal);
  // The kernel would slow the pause down if much were still unwritten.
  const written = await run(host, ["sync", "--file-system", path, stage], signal);
  if (!written.ok) return written;
  const listed = await run(host, ["find", stage, "!", "-type", "d", ...listInto(stagedShapes, SHAPE_FORMAT)], signal);
  const sorted = listed.ok ? await sortLists(host, [stagedShapes], signal) : listed;
  return sorted.ok ? removeUnlisted(host, stage, { list: stagedShapes, valid: idleShapes }, signal) : sorted;
}

/** Returns false if the stage is still empty. */
async function copyEarly(host: Host, path: string, signal: AbortSignal): Outcome<boolean> {
  const created = await createEmptyStage(host, path);
  const shouldCopy = created.ok ? await listIdleFiles(host, path, signal) : created;
  if (!shouldCopy.ok) return shouldCopy;
  // After a flush, the next write to a mapped page changes its file's ctime.
  const flushed = await run(host, ["sync", "--file-system", path], signal);
  const copied = flushed.ok && shouldCopy.value ? await copyIdleFiles(host, path, signal) : flushed;
  return copied.ok ? shouldCopy : copied;
}

async function removeOutdated(host: Host, path: string, signal: AbortSignal): Outcome {
  const [stage, { idleVersions, pausedVersions }] = [toStagePath(path), toListPaths(path)];
  const walked = await walk(host, path, ["-type", "f", ...listInto(pausedVersions, VERSION_FORMAT)], signal);
  const sorted = walked.ok ? await sortLists(host, [pausedVersions], signal) : walked;
  if (!sorted.ok) return sorted;
  const removed = await removeUnlisted(host, stage, { list: idleVersions, valid: pausedVersions }, signal);
  return removed.ok ? run(host, ["find", stage, "-mindepth", "1", "-type", "d", "-empty", "-delete"], signal) : removed;
}

/** Fills the stage of `path`. `error.code` is `exec` if a local program failed. */
export async function fillStage(
  host: Host,
  { path, maxPauseMs }: { readonly path: string; readonly maxPauseMs: number },
  stop: AbortSignal,
): Outcome<PauseOutcome<void>> {
  const hasCopied = await copyEarly(host, path, stop);
  if (!hasCopied.ok) return fail("exec", hasCopied.error.message);
  return withPodsPaused(host, { directory: path, timeoutMs: maxPauseMs }, async (pauseEnded) => {
    const signal = AbortSignal.any([pauseEnded, stop]);
    const removed = hasCopied.value ? await removeOutdated(host, path, signal) : ok(undefined);
    // What is left in the stage has its original's mtime, so --update skips it.
    const argv = [...CP, "--update", "--no-target-directory", "--", path, toStagePath(path)];
    return removed.ok ? run(host, argv, signal) : removed;
  });
}

/** Deletes the stages of `path` and of its neighbors. */
export const removeStages = (host: Host, path: string): Outcome =>
  run(host, ["rm", "-rf", "--one-file-system", "--", dirname(toStagePath(path))]);
