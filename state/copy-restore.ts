/** Replaces a damaged database with its copy (ADR 0419). */
import { chmodSync, existsSync, linkSync, renameSync, rmSync } from "node:fs";
import { dirname } from "node:path";

import { type AppError, fail } from "../lib/core/app-error.ts";
import type { NodePaths } from "../lib/core/paths.ts";
import { type Result, err, ok } from "../lib/core/result.ts";
import { type DatabaseCopy, loadDatabaseCopy } from "./copy-format.ts";
import { companionPath, readUsableCopy, syncPath } from "./copy-keeper.ts";
import { RESTORE_COPY_HINT } from "./model.ts";
import { type NodeStateStore, createStateStore, openCopyInMemory, openState } from "./open.ts";
import { COPY_KEPT_MODE, openDatabase } from "./sqlite.ts";

type StatePaths = Pick<NodePaths, "database" | "marker">;

/**
 * Loads the copy into memory, for a daemon that cannot open the database. It then still knows its operators and its
 * document.
 */
export function openCopyReadOnly({ database: path }: Pick<NodePaths, "database">): NodeStateStore | undefined {
  const copy = readUsableCopy(path);
  return copy && openCopyInMemory(copy);
}

/** Returns the copy if the database is damaged and the copy is current. Otherwise the error says why not. */
export function findRestorableCopy(paths: StatePaths): Result<DatabaseCopy, AppError> {
  const opened = openState(paths);
  if (opened.ok) {
    opened.value.close();
    return fail("state", "the node's database is not damaged");
  }
  const copy = opened.error.hint === RESTORE_COPY_HINT ? readUsableCopy(paths.database) : undefined;
  return copy === undefined ? err(opened.error) : ok(copy);
}

/**
 * Restores the copy, and keeps the damaged files beside it. One rename replaces the database, so after a power loss the
 * node either works or offers the copy again.
 */
export function restoreDatabaseFromCopy(paths: StatePaths, atMs: number): Result<void, AppError> {
  const copy = findRestorableCopy(paths);
  if (!copy.ok) return copy;
  const [fresh, damaged] = [companionPath(paths.database, "new"), companionPath(paths.database, "damaged")];
  try {
    for (const suffix of ["", "-wal", "-shm"])
      for (const path of [fresh, damaged]) rmSync(`${path}${suffix}`, { force: true });
    writeRestoredDatabase(fresh, copy.value, { atMs, damaged });
    linkSync(paths.database, damaged);
    // SQLite would apply the old write-ahead log to the new file.
    if (existsSync(`${paths.database}-wal`)) renameSync(`${paths.database}-wal`, `${damaged}-wal`);
    rmSync(`${paths.database}-shm`, { force: true });
    syncPath(dirname(paths.database));
    renameSync(fresh, paths.database);
    syncPath(dirname(paths.database));
    return ok(undefined);
  } catch (thrown) {
    if (!(thrown instanceof Error && "code" in thrown)) throw thrown;
    return fail("state-unreadable", `failed to restore the node's database: ${thrown.message}`, {
      hint: "reboot the node and try again; if it fails again, replace the system disk",
    });
  }
}

function writeRestoredDatabase(
  path: string,
  copy: DatabaseCopy,
  { atMs, damaged }: { readonly atMs: number; readonly damaged: string },
): void {
  const database = openDatabase(path);
  try {
    loadDatabaseCopy(database, copy);
    const { events, audit } = createStateStore(database);
    const message = `the damaged database was replaced with its copy at the console; earlier events and audit records are only in ${damaged}`;
    events.add({ atMs, kind: "database-restored", severity: "warning", message });
    audit.add({ atMs, requester: { kind: "console" }, route: "restore database", status: 200, outcome: "done" });
    // Closing would also do this, but would not report a failure.
    database.pragma("wal_checkpoint(TRUNCATE)");
  } finally {
    database.close();
  }
  chmodSync(path, COPY_KEPT_MODE);
  syncPath(path);
}
