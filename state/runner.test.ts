import { expect, test } from "bun:test";

import { err } from "../lib/core/result.ts";
import type { OperationKind } from "../api/records.ts";
import { createInMemoryState } from "./open.ts";
import { beginOperation, finishInterruptedOperations } from "./runner.ts";

const STEP = { id: "one", title: "the only step" };

function begin(kind: OperationKind) {
  const state = createInMemoryState();
  const ports = { host: { clock: { nowMs: () => 1 } }, state, version: "1" };
  const beginAnother = () => beginOperation(ports, kind, { kind: "local" }, [STEP]);
  const run = beginAnother();
  if (!run.ok) throw new Error("busy");
  return { state, again: beginAnother, run: run.value, recorded: () => state.operations.get(run.value.id) };
}

test("refuses a second operation until the first has finished, and finishes each only once", () => {
  const { state, run, again } = begin("drain");
  const event = { kind: "drained", severity: "info", message: "done" } as const;
  expect(again()).toMatchObject({ ok: false, error: { id: run.id } });
  run.succeed(event);
  expect(() => run.succeed(event)).toThrow("has already finished");
  expect(state.events.last()).toMatchObject([event]);
  expect(again().ok).toBe(true);
});

test("records a step before running it, and leaves the operation open after an exception", async () => {
  const { run, recorded } = begin("drain");
  expect(await run.step(STEP, async () => err(recorded()?.steps[0]?.state))).toEqual(err("running"));
  expect(recorded()?.steps).toMatchObject([{ state: "failed" }]);
  await expect(run.step(STEP, () => Promise.reject(new Error("cut")))).rejects.toThrow("cut");
  expect(recorded()).toMatchObject({ phase: "running", steps: [{ state: "running" }] });
});

test.each([
  ["running", "install renew bootstrap disk-replace of-a-newer-release"],
  ["succeeded", "reboot shutdown"],
  ["failed", "apply render handover reset baseline-adopt drain enroll"],
] as const)("after an interruption on a node with no records, these kinds are %s: %s", (phase, kinds) => {
  for (const kind of kinds.split(" ")) {
    const { state, recorded } = begin(kind as OperationKind);
    const operations = { ...state.operations, abandoned: () => state.operations.list() };
    finishInterruptedOperations({ ...state, operations }, 2, { isResetting: false });
    expect(recorded()).toMatchObject({ kind, phase });
  }
});
