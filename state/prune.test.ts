import { expect, test } from "bun:test";
import { migrateDatabase } from "./migrate.ts";
import type { OperationKind } from "./model.ts";
import { createStateStore } from "./open.ts";
import { HISTORY_RETENTION_LIMITS, type HistoryPruneOptions } from "./prune.ts";
import { openDatabase } from "./sqlite.ts";

const DAY = 86_400_000;
const NOW = 1_000 * DAY;
const requester = { kind: "local" } as const;

function node() {
  const database = openDatabase(":memory:");
  migrateDatabase(database);
  const state = createStateStore(database);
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
      while (state.prune({ nowMs: NOW, named: [], ...more }) > 0);
    },
  };
}

const all = (bound: { days: number; bytes: number; newest: number }) => ({
  bounds: { events: bound, audit: bound, refusals: bound, operations: bound },
});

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

test("a flood of refused requests does not evict successful ones", () => {
  const { state, asked, prune } = node();
  asked("POST /v1/config", 200, NOW);
  for (let count = 0; count < 100; count += 1) asked("POST /v1/config", 403, NOW);
  prune(all({ ...HISTORY_RETENTION_LIMITS.audit, bytes: 2_000 }));
  const statuses = state.audit.last().map(({ status }) => status);
  expect([statuses[0], statuses.length < 20]).toEqual([200, true]);
});

test("with zero limits, keeps the claim's records and every operation that is still needed", () => {
  const { state, event, asked, operation, prune } = node();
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
  prune({ ...all({ days: 0, bytes: 0, newest: 0 }), named: [undo] });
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
