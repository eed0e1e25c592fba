/**
 * Runs restic. Listing and restoring take no lock, so they work on a full or read-only destination, and on the
 * repository of a machine that died while it held one.
 */
import { type AppError, fail } from "../lib/core/app-error.ts";
import type { ExecResult, Host } from "../lib/core/ports.ts";
import { err, ok, type Result } from "../lib/core/result.ts";
import { resticArgv, resticBackupArgs, resticEnvironment } from "./argv.ts";
import type {
  ListedFile,
  ResticBackupRequest,
  ResticBackupSummary,
  ResticLock,
  ResticRepository,
  ResticSnapshot,
  SkippedFile,
} from "./model.ts";
import {
  hasPermanentRefusal,
  parseBackupSummary,
  parseIds,
  parseListedFiles,
  parseLock,
  parseSkippedFiles,
  parseSnapshots,
  resticError,
} from "./parse.ts";

type ExecHost = Pick<Host, "exec">;
type Outcome<T = void> = Promise<Result<T, AppError>>;

const METADATA_TIMEOUT_MS = 10 * 60_000;
/** `restic init` writes two small files. It would retry for 15 minutes if the bucket does not accept its requests. */
const INIT_TIMEOUT_MS = 2 * 60_000;
const TRANSFER_TIMEOUT_MS = 48 * 60 * 60_000;
const MAX_OUTPUT_BYTES = 64 * 1024 * 1024;
/** With this exit status, `restic backup` has saved a snapshot that lacks some files. */
const INCOMPLETE_SNAPSHOT = 3;
const NO_REPACKING = "--max-repack-size=0";

async function callRestic(
  host: ExecHost,
  repository: ResticRepository,
  args: readonly string[],
  timeoutMs: number = METADATA_TIMEOUT_MS,
): Outcome<ExecResult> {
  const { password, signal } = repository;
  const [command = ""] = args;
  const result = await host.exec({
    argv: resticArgv(repository, args),
    env: resticEnvironment(repository),
    stdin: password,
    timeoutMs,
    maxOutputBytes: MAX_OUTPUT_BYTES,
    isFatalOutput: hasPermanentRefusal,
    ...(signal && { signal }),
  });
  if (signal?.aborted === true) return fail("stopped", `restic ${command} was stopped`);
  const isDone = result.exitCode === 0 || (command === "backup" && result.exitCode === INCOMPLETE_SNAPSHOT);
  const isStopped = result.timedOut || hasPermanentRefusal(result.stderr);
  return isDone && !isStopped ? ok(result) : err(resticError(command, result));
}

async function runRestic(...call: Parameters<typeof callRestic>): Outcome {
  const result = await callRestic(...call);
  return result.ok ? ok(undefined) : result;
}

const unexpectedOutput = (command: string): Result<never, AppError> =>
  fail("tool-failed", `failed to parse the output of restic ${command}`);

export const initRepository = (host: ExecHost, repository: ResticRepository): Outcome =>
  runRestic(host, repository, ["init"], INIT_TIMEOUT_MS);

/** Saves one directory. The snapshot is complete only if `skipped` is empty. */
export async function createSnapshot(
  host: ExecHost,
  repository: ResticRepository,
  request: ResticBackupRequest,
): Outcome<ResticBackupSummary & { readonly skipped: readonly SkippedFile[] }> {
  const result = await callRestic(host, repository, resticBackupArgs(request), TRANSFER_TIMEOUT_MS);
  if (!result.ok) return result;
  const { exitCode, stdout, stderr, truncated } = result.value;
  const summary = parseBackupSummary(stdout);
  const skipped = exitCode === 0 ? [] : parseSkippedFiles(stderr);
  if (summary === undefined || truncated || (exitCode !== 0 && skipped.length === 0)) return unexpectedOutput("backup");
  return ok({ ...summary, skipped });
}

/** Lists the snapshots by their dates, latest first. */
export async function listSnapshots(host: ExecHost, repository: ResticRepository): Outcome<readonly ResticSnapshot[]> {
  const result = await callRestic(host, repository, ["snapshots", "--json", "--no-lock"]);
  if (!result.ok) return result;
  // restic skips an unreadable snapshot and succeeds, which would make an older snapshot look like the latest.
  if (/^Ignoring |(could not|failed to) load snapshot/m.test(result.value.stderr))
    return err(resticError("snapshots", result.value));
  const snapshots = parseSnapshots(result.value.stdout);
  return snapshots === undefined ? unexpectedOutput("snapshots") : ok(snapshots);
}

export async function listSnapshotFiles(
  host: ExecHost,
  repository: ResticRepository,
  { id, path }: Pick<ResticSnapshot, "id" | "path">,
): Outcome<readonly ListedFile[]> {
  const result = await callRestic(host, repository, ["ls", "--json", "--no-lock", "--", id]);
  if (!result.ok) return result;
  return result.value.truncated ? unexpectedOutput("ls") : ok(parseListedFiles(result.value.stdout, path));
}

/** Adds tags to a snapshot, which gives it a new ID. restic only warns if that fails, so list the snapshots afterwards. */
export const tagSnapshot = (
  host: ExecHost,
  repository: ResticRepository,
  id: string,
  tags: readonly string[],
): Outcome => runRestic(host, repository, ["tag", ...tags.map((tag) => `--add=${tag}`), "--", id]);

/**
 * Restores a snapshot, and returns the restored directory, which has its original owner and mode. restic recreates the
 * snapshot's whole path below `target`, and does not flush the files. `isSparse`, which needs restic 0.15, turns runs
 * of zeros into holes.
 */
export async function restoreSnapshot(
  host: ExecHost,
  repository: ResticRepository,
  { id, path, isSparse }: Pick<ResticSnapshot, "id" | "path"> & { readonly isSparse?: boolean },
  target: string,
): Outcome<string> {
  if (!/^(\/(?!\.\.?(\/|$))[^/]+)+$/.test(path)) return fail("damaged", `snapshot ${id} has an invalid path`);
  const args = ["restore", "--no-lock", "--quiet", ...(isSparse ? ["--sparse"] : []), `--target=${target}`, "--", id];
  const restored = await runRestic(host, repository, args, TRANSFER_TIMEOUT_MS);
  return restored.ok ? ok(`${target}${path}`) : restored;
}

/**
 * Deletes snapshots, but not their data. restic 0.18 succeeds although it could not delete a snapshot, and with `--prune`
 * it then deletes that snapshot's data.
 */
export async function forgetSnapshots(host: ExecHost, repository: ResticRepository, ids: readonly string[]): Outcome {
  const forgotten = await runRestic(host, repository, ["forget", "--quiet", "--", ...ids], TRANSFER_TIMEOUT_MS);
  const left = forgotten.ok ? await listSnapshots(host, repository) : forgotten;
  if (!left.ok) return left;
  const expired = new Set(ids);
  const kept = left.value.find(({ id }) => expired.has(id));
  if (kept === undefined) return ok(undefined);
  return fail("tool-failed", `restic failed to delete snapshot ${kept.id.slice(0, 8)}`, {
    hint: "check that the node may delete files at the destination",
  });
}

/** Deletes the data that no snapshot uses. Without repacking, this needs almost no free space. */
export const pruneRepository = (
  host: ExecHost,
  repository: ResticRepository,
  { mayRepack }: { readonly mayRepack: boolean },
): Outcome =>
  runRestic(host, repository, ["prune", "--quiet", ...(mayRepack ? [] : [NO_REPACKING])], TRANSFER_TIMEOUT_MS);

/** Reads and verifies everything in the repository. */
export const checkRepository = (host: ExecHost, repository: ResticRepository): Outcome =>
  runRestic(host, repository, ["check", "--quiet", "--no-lock", "--read-data"], TRANSFER_TIMEOUT_MS);

/** Lists the locks. A damaged lock file, such as an empty one, is left out, because no running restic has written it. */
export async function listLocks(host: ExecHost, repository: ResticRepository): Outcome<readonly ResticLock[]> {
  const listed = await callRestic(host, repository, ["list", "--no-lock", "locks"]);
  if (!listed.ok) return listed;
  const locks: ResticLock[] = [];
  for (const id of parseIds(listed.value.stdout)) {
    const printed = await callRestic(host, repository, ["cat", "--no-lock", "lock", id]);
    if (!printed.ok && printed.error.code === "damaged") continue;
    if (!printed.ok) return printed;
    const lock = parseLock(printed.value.stdout);
    if (lock === undefined) return unexpectedOutput("cat");
    locks.push(lock);
  }
  return ok(locks);
}

/**
 * Removes every lock. restic's own test for a stale lock signals the process ID in it, which after a reboot may belong
 * to any other process.
 */
export const removeAllLocks = (host: ExecHost, repository: ResticRepository): Outcome =>
  runRestic(host, repository, ["unlock", "--remove-all"]);
