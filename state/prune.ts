/**
 * Limits the growth of events, audit records and operations by deleting old entries, by age and by size.
 *
 * A pass reads the table once, from the newest entry to the oldest, and adds up each quota as it goes. It advances one
 * batch at a time, so the cost of a call does not depend on the size of the table.
 */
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
const DAY_MS = 86_400_000;
const APPEND_ONLY_TRIGGER = "entries_are_not_deleted";
/** The estimated overhead per row, for the numeric columns, the boot ID and the index. */
const ROW_BYTES = 100;
/** Limits the rows that one call reads and deletes, because the call blocks the daemon and every other writer. */
export const PRUNE_BATCH_ROWS = 500;

/**
 * The retention limits per kind of record. The audit log has four quotas, so that neither requests that change nothing
 * nor the operator role can evict the record of an admin's changes.
 */
export const HISTORY_RETENTION_LIMITS = {
  events: { days: 400, bytes: 16 * MiB, newest: 1_000 },
  changes: { days: 400, bytes: 32 * MiB, newest: 1_000 },
  operatorChanges: { days: 400, bytes: 16 * MiB, newest: 1_000 },
  reads: { days: 400, bytes: 8 * MiB, newest: 1_000 },
  refusals: { days: 90, bytes: 8 * MiB, newest: 1_000 },
  operations: { days: 400, bytes: 32 * MiB, newest: 50 },
} as const satisfies Record<string, RetentionLimit>;

type Quota = keyof typeof HISTORY_RETENTION_LIMITS;

export type HistoryRetentionLimits = Readonly<Record<Quota, RetentionLimit>>;

export interface HistoryPruneOptions {
  /** Without the time, entries are deleted only by size. */
  readonly nowMs?: number;
  /** The IDs of operations that undo records refer to, which must be kept. Without the list, every operation is kept. */
  readonly named?: readonly string[];
}

/** Prunes the next batch. Returns true while the pass has more to read; the call after that starts a new pass. */
export type HistoryPruner = (options: HistoryPruneOptions) => boolean;

interface ScannedRow {
  readonly seq: number;
  readonly atMs: number;
  readonly subject: string;
  readonly kind: string;
  readonly bytes: number;
  /** This is null for the records of how the node was claimed and which CA it trusts, which are never deleted. */
  readonly quota: Quota | null;
  /** An operation's kind in its first entry, and its final phase in its last. */
  readonly detail: string | null;
}

/** Issuing a kubeconfig counts as a change although it is a GET, because it creates a credential. */
const SCAN_QUERY = `
  SELECT seq, at_ms AS atMs, subject, kind,
    octet_length(subject) + octet_length(kind) + octet_length(data) + ${ROW_BYTES} AS bytes,
    CASE
      WHEN stream = 'operation' THEN 'operations'
      WHEN stream = 'event' THEN iif(kind IN ('claimed', 'ca-rotated', 're-keyed', 'reset'), NULL, 'events')
      WHEN data ->> '$.status' BETWEEN 400 AND 499 THEN 'refusals'
      WHEN data ->> '$.status' < 400
        AND subject IN ('POST /v1/enroll', 'POST /v1/ca/rotate', 'POST /v1/ca/revoke', 'rescue re-key') THEN NULL
      WHEN subject GLOB '*[?]dryRun' OR (subject GLOB 'GET *' AND subject <> 'GET /v1/kubeconfig') THEN 'reads'
      WHEN data ->> '$.requester.role' = 'operator' THEN 'operatorChanges'
      ELSE 'changes'
    END AS quota,
    CASE
      WHEN stream = 'operation' AND kind = 'created' THEN data ->> '$.operation.kind'
      WHEN stream = 'operation' AND kind = 'over' THEN data ->> '$.phase'
    END AS detail
  FROM entries WHERE seq < ? ORDER BY seq DESC LIMIT ${PRUNE_BATCH_ROWS}`;

/** The steps of these operations record what must never run twice. */
const FIRST_BOOT_OPERATIONS = ["enroll", "install", "bootstrap"];

interface ScannedOperation {
  readonly atMs: number;
  readonly bytes: number;
  readonly phase: string | null;
}

interface Pass {
  beforeSeq: number;
  readonly used: Map<Quota, { readonly bytes: number; readonly count: number }>;
  /** The operations whose first entry the pass has not reached yet. */
  readonly operations: Map<string, ScannedOperation>;
  readonly succeededKinds: Set<string>;
}

const startPass = (): Pass => ({
  beforeSeq: Number.MAX_SAFE_INTEGER,
  used: new Map(),
  operations: new Map(),
  succeededKinds: new Set(),
});

/** Creates a pruner that remembers its position between calls. Sequence numbers are never reused. */
export function createHistoryPruner(database: Database, limits: HistoryRetentionLimits): HistoryPruner {
  let current: Pass | undefined;
  return ({ nowMs = -Infinity, named }) => {
    const pass = current ?? startPass();
    // If this batch throws, the totals are unreliable, so the next call starts a new pass.
    current = undefined;
    const chargeAndCheck = (quota: Quota, { atMs, bytes }: Pick<ScannedRow, "atMs" | "bytes">): boolean => {
      const before = pass.used.get(quota) ?? { bytes: 0, count: 0 };
      const used = { bytes: before.bytes + bytes, count: before.count + 1 };
      pass.used.set(quota, used);
      const limit = limits[quota];
      return used.bytes > limit.bytes || (atMs < nowMs - limit.days * DAY_MS && used.count > limit.newest);
    };
    const rows = database.prepare<[number], ScannedRow>(SCAN_QUERY).all(pass.beforeSeq);
    const sequenceNumbers: number[] = [];
    const operationIds: string[] = [];
    for (const row of rows) {
      pass.beforeSeq = row.seq;
      if (row.quota === "operations") {
        if (named === undefined) continue;
        const operation = collectPrunableOperation(pass, row);
        if (operation === undefined || !chargeAndCheck("operations", operation)) continue;
        if (!named.includes(row.subject) && !isNamedInMetadata(database, row.subject)) operationIds.push(row.subject);
      } else if (row.quota !== null && chargeAndCheck(row.quota, row)) sequenceNumbers.push(row.seq);
    }
    if (sequenceNumbers.length + operationIds.length > 0) deleteEntries(database, sequenceNumbers, operationIds);
    if (rows.length === PRUNE_BATCH_ROWS) current = pass;
    return current !== undefined;
  };
}

/**
 * Adds an entry to its operation's totals. At the operation's first entry it returns those totals, unless the operation
 * is unfinished, belongs to the first boot, or is the newest success of its kind, one of which produced the baseline.
 */
function collectPrunableOperation(pass: Pass, row: ScannedRow): ScannedOperation | undefined {
  const newer = pass.operations.get(row.subject) ?? { atMs: row.atMs, bytes: 0, phase: null };
  const operation = {
    atMs: Math.max(newer.atMs, row.atMs),
    bytes: newer.bytes + row.bytes,
    phase: row.kind === "over" ? row.detail : newer.phase,
  };
  if (row.kind !== "created") {
    pass.operations.set(row.subject, operation);
    return undefined;
  }
  pass.operations.delete(row.subject);
  const kind = row.detail ?? "";
  if (operation.phase === null || FIRST_BOOT_OPERATIONS.includes(kind)) return undefined;
  if (operation.phase !== "succeeded" || pass.succeededKinds.has(kind)) return operation;
  pass.succeededKinds.add(kind);
  return undefined;
}

/** Checks whether a trial or another metadata record refers to the operation. */
const isNamedInMetadata = (database: Database, id: string): boolean =>
  database.prepare("SELECT 1 FROM meta WHERE instr(value, ?) > 0").get(id) !== undefined;

function deleteEntries(database: Database, sequenceNumbers: readonly number[], operationIds: readonly string[]): void {
  const remove = (where: string, ids: readonly unknown[]): void =>
    void database
      .prepare(`DELETE FROM entries WHERE ${where} IN (SELECT value FROM json_each(?))`)
      .run(JSON.stringify(ids));
  const work = database.transaction(() => {
    // The append-only trigger is recreated in the same transaction, so no other connection sees it missing.
    const trigger = database
      .prepare<[string], { sql: string }>("SELECT sql FROM sqlite_master WHERE name = ?")
      .get(APPEND_ONLY_TRIGGER);
    database.exec(`DROP TRIGGER IF EXISTS ${APPEND_ONLY_TRIGGER}`);
    remove("seq", sequenceNumbers);
    remove("stream = 'operation' AND subject", operationIds);
    if (trigger !== undefined) database.exec(trigger.sql);
  });
  work.immediate();
}
