import { expect, test } from "bun:test";

import { err } from "../lib/core/result.ts";
import type { OperationKind } from "./model.ts";
import { memoryState } from "./open.ts";
import { beginRun, closeCutOff } from "./runner.ts";

const STEP = { id: "one", title: "the only step" };

function begin(kind: OperationKind) {
  const state = memoryState();
  const ports = { host: { clock: { nowMs: () => 1 } }, state, version: "1" };
  const again = () => beginRun(ports, kind, { kind: "local" }, [STEP]);
  const run = again();
  if (!run.ok) throw new Error("busy");
  return { state, again, run: run.value, recorded: () => state.operations.get(run.value.id) };
}

test("one at a time: the next is refused until the first has ended, which it does once", () => {
  const { state, run, again } = begin("drain");
  const event = { kind: "drained", severity: "info", message: "done" } as const;
  expect(again()).toMatchObject({ ok: false, error: { id: run.id } });
  run.succeed(event);
  expect(() => run.succeed(event)).toThrow("over already");
  expect(state.events.last()).toMatchObject([event]);
  expect(again().ok).toBe(true);
});

test("a step is recorded before it acts, and an exception ends nothing", async () => {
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
] as const)("cut off on a node that has recorded nothing, these are %s: %s", (phase, kinds) => {
  for (const kind of kinds.split(" ")) {
    const { state, recorded } = begin(kind as OperationKind);
    const operations = { ...state.operations, abandoned: () => state.operations.list() };
    closeCutOff({ ...state, operations }, 2, { isResetting: false });
    expect(recorded()).toMatchObject({ kind, phase });
  }
});
