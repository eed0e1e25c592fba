/** Events, audit and operations would grow for as long as the node lives: the old ones go, by age and by size. */
import type { Database } from "./sqlite.ts";

interface Bound {
  readonly days: number;
  /** Their text, and `ROW_BYTES` for each entry. */
  readonly bytes: number;
  /** So many are never too old: a quiet node keeps its history, and a clock that jumps takes none. */
  readonly newest: number;
}

const MiB = 1024 * 1024;
const GUARD = "entries_are_not_deleted";
/** The numbers, the boot's id and the index. */
const ROW_BYTES = 100;
/** One transaction holds up every other writer, and the daemon. */
const AT_ONCE = 2_000;

/** What was refused has room of its own: whoever may only look can't push the deeds of others out by asking. */
export const BOUNDS = {
  events: { days: 400, bytes: 16 * MiB, newest: 1_000 },
  audit: { days: 400, bytes: 32 * MiB, newest: 1_000 },
  refusals: { days: 90, bytes: 8 * MiB, newest: 1_000 },
  operations: { days: 400, bytes: 32 * MiB, newest: 50 },
} as const satisfies Record<string, Bound>;

type Kind = keyof typeof BOUNDS;

export interface Pruning {
  readonly nowMs: number;
  /** Operations that a file names: the records of undo. */
  readonly named: readonly string[];
  readonly bounds?: Readonly<Record<Kind, Bound>>;
}

const SIZE = `length(CAST(subject || kind || data AS BLOB)) + ${ROW_BYTES}`;
const REFUSED = "data ->> '$.status' >= 400";
const rows = (where: string): string => `SELECT seq AS id, seq, at_ms, ${SIZE} AS bytes FROM entries WHERE ${where}`;

/** What may go, as `id`, `seq`, `at_ms` and `bytes`. How the node was claimed and whom it obeys is in none of them. */
const MAY_GO: Readonly<Record<Kind, string>> = {
  events: rows("stream = 'event' AND kind NOT IN ('claimed', 'ca-rotated', 're-keyed', 'reset')"),
  audit: rows(
    `stream = 'audit' AND NOT ${REFUSED}
     AND subject NOT IN ('POST /v1/enroll', 'POST /v1/ca/rotate', 'POST /v1/ca/revoke', 'rescue re-key')`,
  ),
  refusals: rows(`stream = 'audit' AND ${REFUSED}`),
  // Not what is open; not the steps of a first boot, which say what must never be done twice; not the newest success of
  // each kind, of which one made the baseline; not what a trial or any other note names.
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

/** Removes some of what is beyond the bounds, oldest first; how many entries went. Numbers are never used again. */
export function pruneEntries(database: Database, { nowMs, named, bounds = BOUNDS }: Pruning): number {
  const beyond = (kind: Kind): readonly (string | number)[] => {
    const { days, bytes, newest } = bounds[kind];
    return database
      .prepare<[number, number, number, string], { id: string | number }>(
        `SELECT id FROM (
           SELECT id, seq, at_ms, sum(bytes) OVER newer AS total, count(*) OVER newer AS place
           FROM (${MAY_GO[kind]}) WINDOW newer AS (ORDER BY seq DESC))
         WHERE (total > ? OR (at_ms < ? AND place > ?)) AND id NOT IN (SELECT value FROM json_each(?))
         ORDER BY seq LIMIT ${kind === "operations" ? AT_ONCE / 10 : AT_ONCE}`,
      )
      .all(bytes, nowMs - days * 86_400_000, newest, JSON.stringify(named))
      .map(({ id }) => id);
  };
  const [numbers, operations] = [(["events", "audit", "refusals"] as const).flatMap(beyond), beyond("operations")];
  if (numbers.length + operations.length === 0) return 0;
  const remove = (where: string, ids: readonly unknown[]): number =>
    database.prepare(`DELETE FROM entries WHERE ${where} IN (SELECT value FROM json_each(?))`).run(JSON.stringify(ids))
      .changes;
  const work = database.transaction(() => {
    // The guard is back before anybody else can look.
    const guard = database
      .prepare<[string], { sql: string }>("SELECT sql FROM sqlite_master WHERE name = ?")
      .get(GUARD);
    database.exec(`DROP TRIGGER IF EXISTS ${GUARD}`);
    const count = remove("seq", numbers) + remove("stream = 'operation' AND subject", operations);
    if (guard !== undefined) database.exec(guard.sql);
    return count;
  });
  return work.immediate();
}
