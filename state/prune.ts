/** Limits the growth of events, audit records and operations by deleting old entries, by age and by size. */
import type { Database } from "./sqlite.ts";

interface RetentionLimit {
  readonly days: number;
  /** The maximum total size, counting each entry's text plus `ROW_BYTES`. */
  readonly bytes: number;
  /**
   * This many of the newest entries never expire by age, so that a quiet node keeps its history and a clock jump does
   * not erase it.
   */
  readonly newest: number;
}

const MiB = 1024 * 1024;
const APPEND_ONLY_TRIGGER = "entries_are_not_deleted";
/** The estimated overhead per row, for the numeric columns, the boot ID and the index. */
const ROW_BYTES = 100;
/** Limits the rows deleted per transaction, because a transaction blocks every other writer and the daemon. */
const BATCH_SIZE = 2_000;

/**
 * The retention limits per kind of record. Refused requests have their own quota, so that a read-only user cannot evict
 * other users' audit records by flooding the API.
 */
export const HISTORY_RETENTION_LIMITS = {
  events: { days: 400, bytes: 16 * MiB, newest: 1_000 },
  audit: { days: 400, bytes: 32 * MiB, newest: 1_000 },
  refusals: { days: 90, bytes: 8 * MiB, newest: 1_000 },
  operations: { days: 400, bytes: 32 * MiB, newest: 50 },
} as const satisfies Record<string, RetentionLimit>;

type Kind = keyof typeof HISTORY_RETENTION_LIMITS;

export interface HistoryPruneOptions {
  readonly nowMs: number;
  /** The IDs of operations that undo records refer to, which must not be deleted. */
  readonly named: readonly string[];
  readonly bounds?: Readonly<Record<Kind, RetentionLimit>>;
}

const SIZE = `length(CAST(subject || kind || data AS BLOB)) + ${ROW_BYTES}`;
const REFUSED = "data ->> '$.status' >= 400";
const rows = (where: string): string => `SELECT seq AS id, seq, at_ms, ${SIZE} AS bytes FROM entries WHERE ${where}`;

/**
 * Queries for the rows that may be deleted, as `id`, `seq`, `at_ms` and `bytes`. They exclude the records of how the
 * node was claimed and which CA it trusts.
 */
const PRUNABLE_QUERIES: Readonly<Record<Kind, string>> = {
  events: rows("stream = 'event' AND kind NOT IN ('claimed', 'ca-rotated', 're-keyed', 'reset')"),
  audit: rows(
    `stream = 'audit' AND NOT ${REFUSED}
     AND subject NOT IN ('POST /v1/enroll', 'POST /v1/ca/rotate', 'POST /v1/ca/revoke', 'rescue re-key')`,
  ),
  refusals: rows(`stream = 'audit' AND ${REFUSED}`),
  // Always keep unfinished operations; first-boot operations, whose steps record what must never run twice; the newest
  // success of each kind, one of which produced the baseline; and any operation that a trial or another meta record
  // refers to.
  operations: `
    WITH whole AS (
      SELECT subject AS id, min(seq) AS seq, max(at_ms) AS at_ms, sum(${SIZE}) AS bytes,
        max(iif(kind = 'created', data ->> '$.operation.kind', NULL)) AS what,
        max(iif(kind = 'over', data ->> '$.phase', NULL)) AS phase
      FROM entries WHERE stream = 'operation' GROUP BY subject)
    SELECT id, seq, at_ms, bytes FROM whole
    WHERE phase IS NOT NULL AND what NOT IN ('enroll', 'install', 'bootstrap')
      AND seq NOT IN (SELECT max(seq) FROM whole WHERE phase = 'succeeded' GROUP BY what)
      AND NOT EXISTS (SELECT 1 FROM meta WHERE instr(value, id) > 0)`,
};

/**
 * Deletes one batch of entries that exceed the limits, oldest first, and returns how many. Sequence numbers are never
 * reused.
 */
export function pruneHistoryEntries(
  database: Database,
  { nowMs, named, bounds = HISTORY_RETENTION_LIMITS }: HistoryPruneOptions,
): number {
  const findOverLimit = (kind: Kind): readonly (string | number)[] => {
    const { days, bytes, newest } = bounds[kind];
    return database
      .prepare<[number, number, number, string], { id: string | number }>(
        `SELECT id FROM (
           SELECT id, seq, at_ms, sum(bytes) OVER newer AS total, count(*) OVER newer AS place
           FROM (${PRUNABLE_QUERIES[kind]}) WINDOW newer AS (ORDER BY seq DESC))
         WHERE (total > ? OR (at_ms < ? AND place > ?)) AND id NOT IN (SELECT value FROM json_each(?))
         ORDER BY seq LIMIT ${kind === "operations" ? BATCH_SIZE / 10 : BATCH_SIZE}`,
      )
      .all(bytes, nowMs - days * 86_400_000, newest, JSON.stringify(named))
      .map(({ id }) => id);
  };
  const [sequenceNumbers, operations] = [
    (["events", "audit", "refusals"] as const).flatMap(findOverLimit),
    findOverLimit("operations"),
  ];
  if (sequenceNumbers.length + operations.length === 0) return 0;
  const remove = (where: string, ids: readonly unknown[]): number =>
    database.prepare(`DELETE FROM entries WHERE ${where} IN (SELECT value FROM json_each(?))`).run(JSON.stringify(ids))
      .changes;
  const work = database.transaction(() => {
    // The append-only trigger is recreated in the same transaction, so no other connection sees it missing.
    const trigger = database
      .prepare<[string], { sql: string }>("SELECT sql FROM sqlite_master WHERE name = ?")
      .get(APPEND_ONLY_TRIGGER);
    database.exec(`DROP TRIGGER IF EXISTS ${APPEND_ONLY_TRIGGER}`);
    const count = remove("seq", sequenceNumbers) + remove("stream = 'operation' AND subject", operations);
    if (trigger !== undefined) database.exec(trigger.sql);
    return count;
  });
  return work.immediate();
}
