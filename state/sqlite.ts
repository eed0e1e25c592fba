/**
 * Opens SQLite databases. The compiled binary unpacks the native addon into `$TMPDIR`, which must be private and
 * executable, so the systemd units set `TMPDIR=/var/lib/corium/tmp`.
 */
import { chmodSync, closeSync, mkdirSync, openSync, statSync } from "node:fs";
import { dirname } from "node:path";

import type SqliteDatabase from "better-sqlite3";

export type Database = SqliteDatabase.Database;

const BUSY_TIMEOUT_MS = 10_000;
const OPEN_TRIES = 20;

/** The mode of a database whose copy is current. The sticky bit has no other effect on a file (state/copy-keeper.ts). */
export const COPY_KEPT_MODE = 0o1600;

/**
 * Loads the SQLite addon on first use, so that commands without state do not pay for it. A build includes only its own
 * architecture.
 */
export function loadSqlite(): typeof SqliteDatabase {
  return process.arch === "arm64" ? require("better-sqlite3/linux-arm64") : require("better-sqlite3/linux-x64");
}

/**
 * Opens a database, and throws SQLite's error on failure. `:memory:` is for tests and for a node whose database is
 * lost. Unless the caller keeps the database's copy, that copy no longer counts as current.
 */
export function openDatabase(path: string, { keepsCopy = false } = {}): Database {
  if (path !== ":memory:") {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    // Create the file here so that it is never readable by others. The -wal and -shm files inherit its mode.
    // An existing file is not opened, because closing it would release the locks of this process's other connections.
    const mode = statSync(path, { throwIfNoEntry: false })?.mode;
    if (mode === undefined) closeSync(openSync(path, "a", 0o600));
    if (!keepsCopy || ((mode ?? 0) & 0o7777) !== COPY_KEPT_MODE) chmodSync(path, 0o600);
  }
  const Sqlite = loadSqlite();
  const database = new Sqlite(path, { timeout: BUSY_TIMEOUT_MS });
  try {
    // Set this first, because `journal_mode = WAL` needs a lock and would fail immediately while another process closes
    // the database.
    database.pragma(`busy_timeout = ${BUSY_TIMEOUT_MS}`);
    retryBusy(() => database.pragma("journal_mode = WAL"));
    // With FULL, a committed transaction is on disk.
    database.pragma("synchronous = FULL");
    // A negative size is in KiB. The addon's default of 16 MiB would only duplicate the kernel's page cache.
    database.pragma("cache_size = -1024");
    database.pragma("foreign_keys = ON");
    database.pragma("trusted_schema = OFF");
    return database;
  } catch (thrown) {
    database.close();
    throw thrown;
  }
}

/**
 * Returns a function whose result changes after every write by any connection. Inside a transaction it returns NaN,
 * because the transaction may still roll back.
 */
export function createDbRevisionReader(database: Database): () => number {
  const dataVersion = database.prepare<[], number>("PRAGMA data_version").pluck();
  const ownChanges = database.prepare<[], number>("SELECT total_changes()").pluck();
  return () => (database.inTransaction ? Number.NaN : Number(dataVersion.get()) + Number(ownChanges.get()));
}

export const isSqliteError = (thrown: unknown): thrown is Error & { readonly code: string } =>
  thrown instanceof Error && "code" in thrown && String(thrown.code).startsWith("SQLITE_");

/** Returns true if the file's content is wrong or cannot be read from the disk. */
export const isDamageError = (thrown: unknown): boolean =>
  isSqliteError(thrown) && /^SQLITE_(CORRUPT|NOTADB|IOERR_(READ|SHORT_READ|CORRUPTFS))/.test(thrown.code);

/** Creates an error that callers handle like one of SQLite's own. */
export const createSqliteError = (code: `SQLITE_${string}`, message: string): Error =>
  Object.assign(new Error(message), { code });

/** Retries on SQLITE_BUSY, which SQLite returns without waiting when waiting could deadlock. */
function retryBusy(work: () => void): void {
  for (let left = OPEN_TRIES; ; left -= 1) {
    try {
      work();
      return;
    } catch (thrown) {
      if (left === 0 || !isSqliteError(thrown) || !thrown.code.startsWith("SQLITE_BUSY")) throw thrown;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
    }
  }
}
