/**
 * Snapshots and restores the files of an apply. The order of writes matters: the copies are durable before the undo
 * record names them, and the record is durable before the first file is replaced. After a power loss, either nothing
 * was replaced or the record says how to roll back.
 */
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import type { K0sUnitName } from "../../k0s/paths.ts";
import { k0sServiceName } from "../../k0s/service/control.ts";
import { escapeSystemdPath } from "../../lib/core/unit-escape.ts";
import { backUpHandEditedFiles } from "../keep-hand-edits.ts";
import type { ApplyPlan, PlannedFileChange } from "../plan.ts";
import {
  type UnconfirmedChange,
  type UndoFileEntry,
  parseUndoRecord,
  undoRecordPath,
  undoDirectory,
  type UndoRecord,
} from "./model.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { isStackDirectory, listNewStacksWithObjects } from "./stacks.ts";
import type { DesiredFile } from "../../lib/files/write.ts";
import type { FileChangeContext } from "../../lib/core/change-hooks.ts";
import { applyConfigPartFiles } from "../../provision/parts/change.ts";

/** How many records of finished operations are kept. An open record is never removed. */
const MAX_CLOSED_RECORDS = 3;

const PRIVATE_MODE = 0o600;

interface SnapshotInput {
  readonly stateDir: string;
  readonly operation: string;
  readonly plan: Pick<ApplyPlan, "files"> & Partial<Pick<ApplyPlan, "mode" | "prunes">>;
  readonly restarts: readonly K0sUnitName[];
  readonly documentSha256: string;
  readonly sourceSha256?: string;
  readonly baselineId?: number;
}

async function saveFileCopy(
  host: Host,
  change: PlannedFileChange,
  copy: string,
): Promise<Result<UndoFileEntry, AppError>> {
  const { path } = change;
  const after = change.action === "write" ? { after: sha256Of(change.file.content) } : {};
  const stat = await host.files.stat(path, { noFollow: true });
  if (!stat.ok) return stat;
  if (stat.value === null) return ok({ path, before: null, ...after });
  if (stat.value.kind !== "file") return fail("not-a-file", `${path} is a ${stat.value.kind}, not a file`);
  const content = await host.files.read(path);
  if (!content.ok) return content;
  const written = await host.files.write(copy, content.value, { mode: PRIVATE_MODE });
  const owner = change.file.owner === undefined ? {} : { owner: change.file.owner };
  return written.ok ? ok({ path, before: { mode: stat.value.mode, ...owner, copy }, ...after }) : written;
}

const parentDirectory = (path: string): string => path.slice(0, path.lastIndexOf("/"));

/**
 * Copies the files that an apply will replace and writes the undo record. An unreadable file fails here, before
 * anything is changed.
 */
export async function takeUndoSnapshot(host: Host, input: SnapshotInput): Promise<Result<UndoRecord, AppError>> {
  const { stateDir, operation, plan } = input;
  const files: UndoFileEntry[] = [];
  const newFolders = new Set<string>();
  for (const [index, change] of plan.files.entries()) {
    const { path } = change;
    const kept = await saveFileCopy(host, change, `${undoDirectory(stateDir)}/${operation}/${index}`);
    if (!kept.ok)
      return err(appError("snapshot", `failed to save a copy of ${path} for rollback`, { cause: kept.error }));
    files.push(kept.value);
    if (kept.value.before !== null) continue;
    const directory = await host.files.stat(parentDirectory(path));
    if (!directory.ok) return directory;
    if (directory.value === null) newFolders.add(parentDirectory(path));
  }
  const existing = await readUndoRecords(host, stateDir);
  if (!existing.ok) return existing;
  const record: UndoRecord = {
    operation,
    atMs: host.clock.nowMs(),
    order: Math.max(0, ...existing.value.map(orderOf)) + 1,
    state: "open",
    files,
    newFolders: [...newFolders],
    newStacks: listNewStacksWithObjects([...newFolders], plan.files),
    ...(plan.prunes && { prunes: plan.prunes }),
    restarts: input.restarts,
    ...(plan.mode?.kind === "move" && { ...(plan.mode.node.isHeld && { wasHeld: true }), isMove: true }),
    documentSha256: input.documentSha256,
    ...(input.sourceSha256 === undefined ? {} : { sourceSha256: input.sourceSha256 }),
    ...(input.baselineId === undefined ? {} : { baselineId: input.baselineId }),
  };
  const written = await writeRecord(host, stateDir, record);
  return written.ok ? ok(record) : written;
}

const orderOf = ({ order = 0 }: UndoRecord): number => order;

const writeRecord = (host: Host, stateDir: string, record: UndoRecord): Promise<Result<void, AppError>> =>
  host.files.write(undoRecordPath(stateDir, record.operation), `${JSON.stringify(record)}\n`, { mode: PRIVATE_MODE });

/**
 * Rewrites an undo record. With `awaited`, a restarted daemon keeps waiting for confirmation. Without it, the daemon
 * rolls the change back.
 */
export const setUndoRecordConfirmation = (
  host: Host,
  stateDir: string,
  { awaited: _before, ...record }: UndoRecord,
  awaited?: UnconfirmedChange,
): Promise<Result<void, AppError>> =>
  writeRecord(host, stateDir, { ...record, ...(awaited === undefined ? {} : { awaited }) });

/** Marks an undo record as applied or undone, and removes all but the newest closed records. */
export async function closeUndoRecord(
  host: Host,
  stateDir: string,
  { awaited: _over, ...record }: UndoRecord,
  state: "applied" | "undone",
): Promise<Result<void, AppError>> {
  const written = await writeRecord(host, stateDir, { ...record, state });
  if (!written.ok) return written;
  const records = await readUndoRecords(host, stateDir);
  if (!records.ok) return records;
  const closedRecords = records.value
    .filter((other) => other.state !== "open")
    .toSorted((a, b) => orderOf(b) - orderOf(a) || b.atMs - a.atMs);
  for (const old of closedRecords.slice(MAX_CLOSED_RECORDS)) {
    const removed = await host.files.remove(`${undoDirectory(stateDir)}/${old.operation}`, { recursive: true });
    if (!removed.ok) return removed;
  }
  return ok(undefined);
}

/** Reads all undo records. A directory without a record is skipped, because its apply replaced nothing. */
export async function readUndoRecords(host: Host, stateDir: string): Promise<Result<readonly UndoRecord[], AppError>> {
  const names = await host.files.list(undoDirectory(stateDir));
  if (!names.ok) return names.error.code === "ENOENT" ? ok([]) : names;
  const records: UndoRecord[] = [];
  for (const name of names.value) {
    const text = await host.files.readText(undoRecordPath(stateDir, name));
    if (!text.ok && text.error.code === "ENOENT") continue;
    if (!text.ok) return text;
    const record = parseUndoRecord(text.value);
    if (record === undefined) {
      return fail(
        "undo-record",
        `cannot roll back apply ${name}: the undo record ${undoRecordPath(stateDir, name)} is damaged`,
        {
          hint: `copies of the replaced files are next to the record; restore them, then move the directory ${undoDirectory(stateDir)}/${name} away`,
        },
      );
    }
    records.push(record);
  }
  return ok(records);
}

/** Restores every file in an undo record. It is safe to run again after an interruption at any point. */
export async function restoreUndoSnapshot(
  context: FileChangeContext,
  stateDir: string,
  record: UndoRecord,
): Promise<Result<void, AppError>> {
  const { host } = context;
  const edited = await saveEditsSinceApply(host, stateDir, record);
  if (!edited.ok) return edited;
  const files: DesiredFile[] = [];
  for (const { path, before } of record.files) {
    if (before === null) {
      files.push({ path });
      continue;
    }
    const content = await host.files.read(before.copy);
    if (!content.ok) return content;
    files.push({ ...before, path, content: content.value });
  }
  const changed = await applyConfigPartFiles(context, files);
  if (!changed.ok) return changed;
  // k0s deletes a stack's objects only while its directory exists, so remove-stacks.ts removes those directories later.
  for (const directory of record.newFolders.filter((each) => !isStackDirectory(each))) {
    const removed = await host.files.remove(directory, { recursive: true });
    if (!removed.ok) return removed;
  }
  return ok(undefined);
}

/** Saves the files edited by hand since the apply wrote them, which match neither the old nor the new content. */
async function saveEditsSinceApply(
  host: Host,
  stateDir: string,
  { files }: UndoRecord,
): Promise<Result<void, AppError>> {
  const edits: { readonly path: string }[] = [];
  for (const { path, before, after } of files) {
    const found = await host.files.read(path);
    if (!found.ok) continue;
    const digest = sha256Of(found.value);
    if (digest === after) continue;
    const old = before === null ? undefined : await host.files.read(before.copy);
    if (old?.ok === false) return old;
    if (old === undefined || digest !== sha256Of(old.value)) edits.push({ path });
  }
  return backUpHandEditedFiles(host, stateDir, edits);
}

/**
 * How long to retry a restore. A full disk may have space again shortly, and until then the node is only half restored.
 */
const RESTORE_LIMIT_MS = 10 * 60_000;
const RESTORE_RETRY_INTERVAL_MS = 10_000;

/** Calls `restoreUndoSnapshot` and retries for up to ten minutes, reporting each retry. */
export async function restoreUndoSnapshotWithRetry(
  { host, report }: { readonly host: Host; readonly report: (message: string) => void },
  stateDir: string,
  record: UndoRecord,
): Promise<Result<void, AppError>> {
  const untilMs = host.clock.monotonicMs() + RESTORE_LIMIT_MS;
  for (;;) {
    const restored = await restoreUndoSnapshot({ host, reason: "undo", warn: report }, stateDir, record);
    if (restored.ok || host.clock.monotonicMs() >= untilMs) return restored;
    report(`failed to restore the previous files, retrying: ${restored.error.message}`);
    await host.clock.sleep(RESTORE_RETRY_INTERVAL_MS);
  }
}

export interface ApplyRecoveryResult {
  readonly operation: string;
  /** How the operation that a crash or power loss interrupted was resolved. */
  readonly outcome: "undone" | "finished";
  /** True if the change was in place and awaiting confirmation. */
  readonly wasAwaited: boolean;
}

export interface UndoRecoveryDependencies {
  readonly host: Host;
  readonly stateDir: string;
  readonly warn?: FileChangeContext["warn"];
  /**
   * Returns true if the baseline already holds the document with this hash, and no longer the one with ID `baselineId`.
   */
  readonly isRecorded: (documentSha256: string, baselineId?: number) => boolean;
  /** Returns true if the change can still be confirmed. Recovery leaves such a record alone. */
  readonly isAwaited: (record: UndoRecord) => boolean;
  /** The mount points of the baseline's data disks, under which some of the files may be. */
  readonly mountPoints: readonly string[];
  /** Rewrites /etc/corium/config.yaml for a recorded apply, because the file may still hold the old document. */
  readonly finish: (record: UndoRecord) => Promise<Result<void, AppError>>;
}

/**
 * Finishes each interrupted apply that was recorded and rolls back the others, so that the node is never left half
 * changed. Run this at each start before k0s is up, and before each apply. k0s is restarted only if it is already
 * running.
 */
export async function recoverOpenUndoRecords(
  ports: UndoRecoveryDependencies,
): Promise<Result<readonly ApplyRecoveryResult[], AppError>> {
  const { host, stateDir } = ports;
  const records = await readUndoRecords(host, stateDir);
  if (!records.ok) return records;
  const recoveries: ApplyRecoveryResult[] = [];
  for (const record of records.value) {
    if (record.state !== "open") continue;
    const isRecorded = ports.isRecorded(record.documentSha256, record.baselineId);
    if (!isRecorded && ports.isAwaited(record)) continue;
    const missing = isRecorded
      ? ok(undefined)
      : await findMissingMount(
          host,
          record.files.map(({ path }) => path),
          ports.mountPoints,
        );
    if (!missing.ok) return missing;
    if (missing.value !== undefined) {
      return fail(
        NOT_MOUNTED_CODE,
        `apply ${record.operation} was interrupted and cannot be rolled back yet: some of its files are on ${missing.value}, which is not mounted`,
        { hint: "the rollback runs and k0s starts as soon as the filesystem is mounted" },
      );
    }
    const done = isRecorded ? await ports.finish(record) : await rollBackRecord(ports, record);
    if (!done.ok) {
      const what = isRecorded
        ? "was recorded but could not be completed"
        : "was interrupted and could not be rolled back";
      return err(appError("undo", `apply ${record.operation} ${what}`, { cause: done.error }));
    }
    const closed = await closeUndoRecord(host, stateDir, record, isRecorded ? "applied" : "undone");
    if (!closed.ok) return closed;
    recoveries.push({
      operation: record.operation,
      outcome: isRecorded ? "finished" : "undone",
      wasAwaited: record.awaited !== undefined,
    });
  }
  return ok(recoveries);
}

export const NOT_MOUNTED_CODE = "not-mounted";

/**
 * Returns the first mount point under which one of the paths lies and that is not mounted. Data disks may be mounted
 * long after boot, or never. A file restored into an empty mount point would be hidden by the mount, which still holds
 * what the apply wrote.
 */
export async function findMissingMount(
  host: Host,
  paths: readonly string[],
  mountPoints: readonly string[],
): Promise<Result<string | undefined, AppError>> {
  for (const mountPoint of mountPoints) {
    if (!paths.some((path) => path.startsWith(`${mountPoint}/`))) continue;
    const status = await host.systemd.status(`${escapeSystemdPath(mountPoint)}.mount`);
    if (!status.ok) return status;
    if (status.value.activeState !== "active") return ok(mountPoint);
  }
  return ok(undefined);
}

async function rollBackRecord(
  { host, stateDir, warn = () => {} }: UndoRecoveryDependencies,
  record: UndoRecord,
): Promise<Result<void, AppError>> {
  const restored = await restoreUndoSnapshot({ host, reason: "recovery", warn }, stateDir, record);
  if (!restored.ok) return restored;
  for (const unit of record.restarts) {
    const status = await host.systemd.status(k0sServiceName(unit));
    if (!status.ok) return status;
    // If k0s is not inactive, only the daemon died, and k0s may be running with the files that were just rolled back.
    const isInactive = status.value.activeState === "inactive";
    // A move stops k0s itself. If only the daemon died after that, nothing else would start it.
    if (isInactive && record.isMove !== true) continue;
    const restarted = await (isInactive
      ? host.systemd.start(k0sServiceName(unit), { noBlock: true })
      : record.wasHeld
        ? restartK0sWithoutWaiting(host, unit)
        : host.systemd.restart(k0sServiceName(unit)));
    if (!restarted.ok) return restarted;
  }
  return ok(undefined);
}

/** Restarts k0s without waiting for it to come up, because it starts only when its address is back. */
export async function restartK0sWithoutWaiting({ systemd }: Host, unit: K0sUnitName): Promise<Result<void, AppError>> {
  const stopped = await systemd.stop(k0sServiceName(unit));
  return stopped.ok ? systemd.start(k0sServiceName(unit), { noBlock: true }) : stopped;
}
