import { expect, test } from "bun:test";
import type { Operation } from "../../api/records.ts";
import { formatOperationDetails, formatOperationTable, formatServiceTable } from "./lists.ts";

const operation: Operation = {
  id: "op1",
  kind: "apply",
  phase: "failed",
  steps: [
    { id: "k0s:config", title: "write k0s.yaml", state: "done", startedAtMs: 0, endedAtMs: 1500 },
    { id: "k0s:start", title: "restart k0scontroller", state: "failed" },
  ],
  failureReason: "it loops:\nlast line\u0007",
  requester: { kind: "operator", name: "ann", role: "admin", fingerprint: "SHA256:x", address: "10.0.0.9" },
  version: "0.1.0",
  createdAtMs: Date.UTC(2026, 0, 31, 12),
};

test("an operation shows its requester, each step and why it failed", () => {
  expect(formatOperationDetails(operation)).toBe(`operation  op1
kind       apply
phase      failed
requester  ann (admin, 10.0.0.9)
started    2026-01-31T12:00:00Z
failed     it loops:
           last line\\x07
version    0.1.0
  + write k0s.yaml  1.5 s
  ! restart k0scontroller
`);
});

test("omits a step's duration if the clock was set back during it", () => {
  const steps = [{ id: "a", title: "wait", state: "done", startedAtMs: 3_600_000, endedAtMs: 30_100 }] as const;
  expect(formatOperationDetails({ ...operation, steps })).toEndWith("\n  + wait\n");
});

test("the list has one line per operation, plus the full failure reason of the newest", () => {
  const row = "2026-01-31T12:00:00Z  apply  failed  ann (admin, 10.0.0.9)  it loops:";
  expect(
    formatOperationTable({ operations: [operation, { ...operation, id: "op0" }] })
      .split("\n")
      .slice(1),
  ).toEqual([`op1  ${row}`, "  last line\\x07", `op0  ${row}`, ""]);
  expect(formatOperationTable({ operations: [] })).toBe("ID  STARTED  KIND  PHASE  REQUESTER\n");
  expect(formatServiceTable([])).toBe("UNIT  STATE  RESTARTS  RESTARTABLE\n");
});
