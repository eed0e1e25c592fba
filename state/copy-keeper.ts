/**
 * Keeps a copy of the database of a node in service (ADR 0419). The invariants are:
 *
 * 1. The copy is durably deleted before a change to the copied rows commits, and is written again afterwards. Triggers
 *    do this, so no repository can forget it, and both steps hold the database's write lock.
 * 2. The copy counts only while the database file has `COPY_KEPT_MODE`. An older release, which changes the database
 *    without deleting the copy, resets the mode whenever it opens the file.
 * 3. A database that differs from its copy is damaged. It takes no change, because that would delete the copy.
 */
import {
  chmodSync,
  closeSync,
  existsSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  statSync,
  unlinkSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname } from "node:path";

import { nodePaths } from "../lib/core/paths.ts";
import {
  type DatabaseCopy,
  GENERATION_KEY,
  findMetaValue,
  formatDatabaseCopy,
  isOperationMilestoneSql,
  listTables,
  parseDatabaseCopy,
  readDatabaseCopy,
} from "./copy-format.ts";
import { COPY_KEPT_MODE, type Database, createSqliteError, isDamageError, loadSqlite } from "./sqlite.ts";

/** Returns the path of a file that belongs to the database, in a directory that backups omit and a reset erases. */
export const companionPath = (databasePath: string, suffix: "copy" | "damaged" | "new"): string =>
  `${dirname(databasePath)}/state/${basename(databasePath)}.${suffix}`;

/** Returns the copy, unless it is missing or damaged, or an older release has opened the database since. */
export function readCurrentCopy(databasePath: string): DatabaseCopy | undefined {
  try {
    if ((statSync(databasePath).mode & 0o7777) !== COPY_KEPT_MODE) return undefined;
    return parseDatabaseCopy(readFileSync(companionPath(databasePath, "copy"), "utf8"));
  } catch (thrown) {
    if (errorCodeOf(thrown) === undefined) throw thrown;
    return undefined;
  }
}

/** Returns the current copy, unless a reset has begun: the copy must not give the node back to its owner. */
export function readUsableCopy(databasePath: string): DatabaseCopy | undefined {
  const { resetIntent, resetErasing } = nodePaths(dirname(databasePath));
  return existsSync(resetIntent) || existsSync(resetErasing) ? undefined : readCurrentCopy(databasePath);
}

/** Throws SQLite's error if the database is damaged. The caller must hold the write lock. Returns the copy if both match. */
function compareWithCopy(databasePath: string): DatabaseCopy | undefined {
  const copy = readCurrentCopy(databasePath);
  if (copy === undefined) return undefined;
  const committed = readCommittedRows(databasePath);
  if (JSON.stringify(committed) === JSON.stringify(copy)) return copy;
  // The database is ahead if a commit that had failed was found complete after a power loss.
  if (generationOf(committed) > generationOf(copy)) return undefined;
  throw createSqliteError("SQLITE_CORRUPT", "it has lost or changed records that its copy holds");
}

const generationOf = (copy: DatabaseCopy): number => Number(findMetaValue(copy, GENERATION_KEY) ?? 0);

/** A new connection sees neither the open transaction nor the cached pages of the process's own. */
function readCommittedRows(databasePath: string): DatabaseCopy {
  const reader = new (loadSqlite())(databasePath, { readonly: true });
  try {
    return readDatabaseCopy(reader);
  } finally {
    reader.close();
  }
}

function writeCopy(databasePath: string): DatabaseCopy | undefined {
  const copy = readCommittedRows(databasePath);
  if (findMetaValue(copy, "in-service-at-ms") === undefined) return undefined;
  const path = companionPath(databasePath, "copy");
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  writeFileSync(`${path}.tmp`, formatDatabaseCopy(copy), { mode: 0o600 });
  syncPath(`${path}.tmp`);
  renameSync(`${path}.tmp`, path);
  syncPath(dirname(path));
  chmodSync(databasePath, COPY_KEPT_MODE);
  return copy;
}

/** Never call this for an open database: closing any descriptor of a file releases the process's locks on it. */
export function syncPath(path: string): void {
  const descriptor = openSync(path, "r");
  try {
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

/** Returns false if the path does not exist. Any other failure is thrown as SQLite's, so that the change fails. */
function runUnlessMissing(work: (path: string) => void, path: string): boolean {
  try {
    work(path);
    return true;
  } catch (thrown) {
    if (errorCodeOf(thrown) === "ENOENT") return false;
    throw createSqliteError("SQLITE_IOERR_DELETE", `failed to delete the database's copy: ${String(thrown)}`);
  }
}

const errorCodeOf = (thrown: unknown): unknown =>
  thrown instanceof Error && "code" in thrown ? thrown.code : undefined;

/** Returns a function that durably deletes the copy. With `isRepeat`, it syncs only if there was a file to delete. */
const createCopyDeleter =
  (databasePath: string) =>
  (isRepeat: boolean): void => {
    const path = companionPath(databasePath, "copy");
    // A process that was killed may have deleted the file without syncing its directory.
    if (runUnlessMissing(unlinkSync, path) || !isRepeat) runUnlessMissing(syncPath, dirname(path));
  };

/** Makes every change to the copied rows run `sql`. The triggers are temporary, so older releases never see them. */
function createChangeTriggers(database: Database, sql: string): void {
  const conditions: Readonly<Record<string, string>> = {
    "entries INSERT": isOperationMilestoneSql("new"),
    "entries DELETE": "old.stream = 'operation'",
    "meta INSERT": `new.key <> '${GENERATION_KEY}'`,
    "meta UPDATE": `new.key <> '${GENERATION_KEY}' AND new.value <> old.value`,
  };
  for (const table of listTables(database)) {
    for (const change of ["INSERT", "UPDATE", "DELETE"]) {
      const name = `${table} ${change}`;
      database.exec(
        `CREATE TEMP TRIGGER IF NOT EXISTS "${name}" AFTER ${change} ON main."${table}"
         WHEN ${conditions[name] ?? "true"} BEGIN ${sql} END`,
      );
    }
  }
}

export interface CopyKeeper {
  /** Adds the triggers to tables that lack them. It must be called before and after a migration. */
  readonly watchTables: () => void;
  /** Throws SQLite's error if the database is damaged. Otherwise it writes the copy, if that is due and possible. */
  readonly verify: () => void;
  /** Writes the copy now if a change has deleted it. */
  readonly flush: () => void;
  /** Returns the copy from memory, unless any process has changed the database since. It reads no file while that holds. */
  readonly recall: () => DatabaseCopy | undefined;
}

export function createCopyKeeper(database: Database): CopyKeeper {
  const path = database.name;
  const deleteCopy = createCopyDeleter(path);
  let isDue = false;
  let remembered: { readonly copy: DatabaseCopy | undefined; readonly version: unknown } | undefined;
  /** The version changes with each commit of another connection. */
  const readVersion = database.prepare("PRAGMA data_version").pluck();
  const update = database.transaction(() => {
    remembered = { copy: compareWithCopy(path) ?? writeCopy(path), version: readVersion.get() };
  });

  function recall(): DatabaseCopy | undefined {
    const version = readVersion.get();
    // The file is current or absent, whichever process has made the change.
    if (remembered?.copy === undefined || remembered.version !== version)
      remembered = { copy: readCurrentCopy(path), version };
    return remembered?.copy;
  }

  function verify(): void {
    try {
      update.immediate();
    } catch (thrown) {
      // A full or read-only disk leaves the node without a copy until the next call.
      if (errorCodeOf(thrown) === undefined || isDamageError(thrown)) throw thrown;
    }
  }

  function flush(): void {
    if (!isDue || !database.open) return;
    isDue = false;
    try {
      verify();
    } catch (thrown) {
      // The change has been made. The next `verify` reports the damage.
      if (!isDamageError(thrown)) throw thrown;
    }
  }

  database.function("delete_copy", () => {
    compareWithCopy(path);
    deleteCopy(isDue);
    remembered = undefined;
    // Transactions are synchronous, so this runs after the commit or the rollback, and before any response is sent.
    if (!isDue) queueMicrotask(flush);
    isDue = true;
    return null;
  });
  const sql = `SELECT delete_copy(); INSERT INTO meta (key, value) VALUES ('${GENERATION_KEY}', '1')
    ON CONFLICT (key) DO UPDATE SET value = CAST(value + 1 AS TEXT);`;
  return { watchTables: () => createChangeTriggers(database, sql), verify, flush, recall };
}

/** Makes every change through a reset's connection delete the copy, without writing a new one. */
export function deleteCopyOnChange(database: Database): void {
  const deleteCopy = createCopyDeleter(database.name);
  let isRepeat = false;
  database.function("delete_copy", () => {
    deleteCopy(isRepeat);
    isRepeat = true;
    return null;
  });
  createChangeTriggers(database, "SELECT delete_copy();");
}
