/** Keeps the database small without waiting for the hourly pruning. */
import { type HistoryRetentionLimits, createHistoryPruner } from "./prune.ts";
import { type Database, isSqliteError } from "./sqlite.ts";

/** A batch is 50 times as many rows as this, so pruning always outpaces writing. */
export const WRITES_PER_PRUNE_BATCH = 10;
const MIN_BYTES_TO_RECLAIM = 64 * 1024 * 1024;

export interface HistorySizeBound {
  /** Counts a new event or audit record, and prunes a batch if one is due. */
  readonly noteWrite: () => void;
  /** Prunes a batch that became due during a transaction. */
  readonly pruneIfDue: () => void;
}

/** Makes the writer of events and audit records enforce their size limits. */
export function createHistorySizeBound(database: Database, limits: HistoryRetentionLimits): HistorySizeBound {
  const prune = createHistoryPruner(database, limits);
  let writes = 0;
  const pruneIfDue = (): void => {
    // Inside a transaction, a failure to prune could roll back the caller's writes.
    if (writes < WRITES_PER_PRUNE_BATCH || database.inTransaction) return;
    writes = 0;
    try {
      prune({});
    } catch (thrown) {
      // The caller's write succeeded. The hourly pruning reports the failure if it lasts.
      if (!isSqliteError(thrown)) throw thrown;
    }
  };
  return {
    noteWrite() {
      writes += 1;
      pruneIfDue();
    },
    pruneIfDue,
  };
}

/**
 * Shrinks the database file if most of it is unused, because SQLite reuses the space of deleted rows but never releases
 * it. This blocks while it copies the remaining rows.
 */
export function shrinkDatabaseIfMostlyUnused(database: Database, minBytes = MIN_BYTES_TO_RECLAIM): void {
  const read = (pragma: string): number => Number(database.prepare(`PRAGMA ${pragma}`).pluck().get());
  try {
    const unusedPages = read("freelist_count");
    if (unusedPages * read("page_size") < minBytes || unusedPages * 2 < read("page_count")) return;
    database.exec("VACUUM");
    database.pragma("wal_checkpoint(TRUNCATE)");
  } catch (thrown) {
    // The copy needs free space. Without it the database is unchanged and still works.
    if (!isSqliteError(thrown)) throw thrown;
  }
}
