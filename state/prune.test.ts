import { expect, test } from "bun:test";
import { createHistoryEntryRepository } from "./entries.ts";
import { migrateDatabase } from "./migrate.ts";
import type { OperationKind } from "../api/records.ts";
import { createStateStore } from "./open.ts";
import {
  HISTORY_RETENTION_LIMITS,
  type HistoryPruneOptions,
  type HistoryRetentionLimits,
  PRUNE_BATCH_ROWS,
  createHistoryPruner,
} from "./prune.ts";
import { shrinkDatabaseIfMostlyUnused } from "./size-bound.ts";
import { type Database, openDatabase } from "./sqlite.ts";

const DAY = 86_400_000;
const NOW = 1_000 * DAY;
const requester = { kind: "local" } as const;

function node(limits?: HistoryRetentionLimits) {
  const database = openDatabase(":memory:");
  migrateDatabase(database);
  const state = createStateStore(database, limits);
  return {
    database,
    state,
    event: (kind: string, atMs: number, message = "") => state.events.add({ atMs, kind, severity: "info", message }),
    asked: (route: string, status: number, atMs: number) =>
      state.audit.add({ atMs, requester, route, status, outcome: "" }),
    operation: (kind: OperationKind, phase?: "succeeded" | "failed"): string => {
      const begun = state.operations.begin({ kind, requester, version: "1", atMs: 1 });
      if (!begun.ok) throw new Error("busy");
      state.operations.step(begun.value.id, { id: `${kind}:step`, title: "", state: "done" }, 1);
      if (phase !== undefined) state.operations.end(begun.value.id, { phase }, 1);
      return begun.value.id;
    },
    prune: (more: Partial<HistoryPruneOptions> = {}): void => {
      while (state.prune({ nowMs: NOW, named: [], ...more }));
    },
  };
}

const all = (limit: HistoryRetentionLimits["events"]): HistoryRetentionLimits => ({
  events: limit,
  changes: limit,
  operatorChanges: limit,
  reads: limit,
  refusals: limit,
  operations: limit,
});

/** Writes refusals directly, as a release without a limit on them did. */
const flood = (database: Database, count: number): void =>
  void database.exec(`
    WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${count})
    INSERT INTO entries (at_ms, boot_id, stream, subject, kind, data)
    SELECT ${NOW}, '', 'audit', 'POST /v1/config', 'role', '{"status":403}' FROM n`);

const countRows = (database: Database): number =>
  Number(database.prepare("SELECT count(*) FROM entries").pluck().get());

test("deletes expired entries except the newest thousand, keeps sequence numbers growing, and stays append-only", () => {
  const { state, database, event, prune } = node();
  for (let count = 0; count < 3_500; count += 1) event("old", NOW - 401 * DAY);
  prune();
  expect(state.events.since(0, 9_999).map(({ seq }) => seq)).toEqual(
    Array.from({ length: 1_000 }, (_, at) => 2_501 + at),
  );
  for (let count = 0; count < 1_200; count += 1) event("young", NOW - 399 * DAY);
  prune();
  expect(state.events.since(0, 9_999).map(({ kind }) => kind)).toEqual(Array.from({ length: 1_200 }, () => "young"));
  expect(event("next", NOW).seq).toBe(4_701);
  expect(() => database.exec("DELETE FROM entries")).toThrow("append-only");
});

test("deletes the oldest entries above the size limit, regardless of age", () => {
  const { state, event, prune } = node();
  for (let count = 0; count < 20; count += 1) event(String(count), NOW, "x".repeat(1024 * 1024));
  prune();
  expect(state.events.last().map(({ kind }) => Number(kind))).toEqual(Array.from({ length: 15 }, (_, at) => 5 + at));
});

test.each([
  ["refusals", "admin", "POST /v1/config", 403],
  ["dry runs", "admin", "POST /v1/config?dryRun", 200],
  ["reads", "admin", "GET /v1/config", 200],
  ["an operator's requests", "operator", "POST /v1/upgrade/spare", 200],
] as const)("a flood of %s is bounded as it is written, and evicts no change", (_, role, route, status) => {
  const { state, database, asked } = node(all({ ...HISTORY_RETENTION_LIMITS.changes, bytes: 4_000 }));
  asked("POST /v1/config", 200, NOW);
  asked("POST /v1/reset", 500, NOW);
  const caller = { kind: "operator", name: "bob", role, fingerprint: "SHA256:b", address: "192.0.2.1" } as const;
  for (let count = 0; count < 1_000; count += 1) {
    const add = () => state.audit.add({ atMs: NOW, requester: caller, route, status, outcome: "" });
    if (count < 500) add();
    else state.transaction(add);
    expect(countRows(database)).toBeLessThan(40);
  }
  expect(state.audit.since(0, 2).map((record) => record.status)).toEqual([200, 500]);
});

test("a flooded database recovers in one pass of small batches, and then releases its space", () => {
  const { state, database, asked } = node(all({ ...HISTORY_RETENTION_LIMITS.refusals, bytes: 4_000 }));
  asked("POST /v1/config", 200, NOW);
  flood(database, 20 * PRUNE_BATCH_ROWS);
  let calls = 0;
  for (let hasMore = true; hasMore; calls += 1) {
    const before = countRows(database);
    hasMore = state.prune({ nowMs: NOW, named: [] });
    expect(before - countRows(database)).toBeLessThanOrEqual(PRUNE_BATCH_ROWS);
  }
  expect([calls, countRows(database), state.audit.since(0, 1)[0]?.status]).toEqual([21, 31, 200]);
  const unusedPages = () => database.prepare("PRAGMA freelist_count").pluck().get();
  expect(unusedPages()).toBeGreaterThan(100);
  shrinkDatabaseIfMostlyUnused(database, 1);
  expect([unusedPages(), countRows(database)]).toEqual([0, 31]);
});

test("prunes an operation whose entries lie in different batches as a whole", () => {
  const { state, database, prune } = node({
    ...HISTORY_RETENTION_LIMITS,
    operations: { days: 0, bytes: 0, newest: 0 },
  });
  const begun = state.operations.begin({ kind: "drain", requester, version: "1", atMs: 1 });
  if (!begun.ok) throw new Error("busy");
  flood(database, 2 * PRUNE_BATCH_ROWS);
  state.operations.end(begun.value.id, { phase: "failed" }, 1);
  prune();
  expect(state.operations.revision(begun.value.id)).toBe(0);
});

test("pruning and reading a page of a log follow an index, and never sort the table", () => {
  const database = openDatabase(":memory:");
  migrateDatabase(database);
  const prepare = database.prepare.bind(database);
  const statements = new Set<string>();
  Object.assign(database, { prepare: (sql: string) => (statements.add(sql), prepare(sql)) });
  flood(database, 1);
  const entries = createHistoryEntryRepository(database, "");
  createHistoryPruner(database, all({ days: 0, bytes: 0, newest: 0 }))({ nowMs: NOW, named: [] });
  expect(entries.last("audit", 1)).toEqual([]);
  const plans = [...statements]
    .filter((sql) => /FROM entries .*(LIMIT|json_each)/s.test(sql))
    .map((sql) => {
      const parameters = (sql.replaceAll(/'[^']*'/g, "").match(/\?/g) ?? []).map(() => 1);
      const steps = prepare<number[], { detail: string }>(`EXPLAIN QUERY PLAN ${sql}`).all(...parameters);
      return steps.map(({ detail }) => detail).filter((detail) => /entries|TEMP B-TREE/.test(detail));
    });
  // The one SCAN reads the primary key backwards from the newest entry, and stops at its LIMIT.
  expect(plans).toMatchInlineSnapshot(`
    [
      [
        "SEARCH entries USING INDEX entries_by_subject (stream=? AND subject=? AND seq>?)",
      ],
      [
        "SEARCH entries USING INDEX entries_by_subject (stream=? AND subject=?)",
      ],
      [
        "SEARCH entries USING INTEGER PRIMARY KEY (rowid>?)",
      ],
      [
        "SCAN entries",
      ],
      [
        "SEARCH entries USING INTEGER PRIMARY KEY (rowid<?)",
      ],
      [
        "SEARCH entries USING INTEGER PRIMARY KEY (rowid=?)",
      ],
      [
        "SEARCH entries USING COVERING INDEX entries_by_subject (stream=? AND subject=?)",
      ],
    ]
  `);
});

test("with zero limits, keeps the claim's records and every operation that is still needed", () => {
  const { state, event, asked, operation, prune } = node(all({ days: 0, bytes: 0, newest: 0 }));
  for (const kind of ["claimed", "array", "ca-rotated"]) event(kind, 1);
  asked("POST /v1/enroll", 403, 1);
  for (const route of ["POST /v1/enroll", "POST /v1/config", "POST /v1/ca/rotate", "rescue re-key"])
    asked(route, 200, 1);
  const prunable = [operation("apply", "succeeded"), operation("drain", "failed")];
  const [bootstrap, undo, trial, baseline] = [
    operation("bootstrap", "failed"),
    operation("apply", "succeeded"),
    operation("upgrade", "failed"),
    operation("apply", "succeeded"),
  ];
  prunable.push(operation("apply", "failed"));
  const open = operation("reboot");
  state.meta.set("trial", JSON.stringify({ operation: trial }));
  prune({ named: [undo] });
  expect(state.events.last().map(({ kind }) => kind)).toEqual(["claimed", "ca-rotated"]);
  expect(state.audit.last().map(({ route }) => route)).toEqual([
    "POST /v1/enroll",
    "POST /v1/ca/rotate",
    "rescue re-key",
  ]);
  expect(state.operations.list().map(({ id }) => id)).toEqual([open, baseline, trial, undo, bootstrap]);
  expect(prunable.map((id) => state.operations.revision(id))).toEqual([0, 0, 0]);
  expect(state.operations.hasStarted("bootstrap:step")).toBe(true);
});
