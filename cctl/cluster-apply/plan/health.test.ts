import { expect, test } from "bun:test";
import type { NodeAnswer } from "../../../api/wire.ts";
import type { Document } from "../../../config/document.ts";
import { listUnfinishedAddons, evaluateMachineHealth } from "./health.ts";

const statusWith = (failed: readonly string[], more: object = {}) =>
  ({
    bootstrapped: true,
    config: { state: "in-sync", reasons: [] },
    health: { verdict: "degraded", checks: failed.map((name) => ({ name, ok: false })) },
    ...more,
  }) as unknown as NodeAnswer;

function fails(now: NodeAnswer, before: NodeAnswer, { cni = "kuberouter", skip = [] as string[] } = {}): boolean {
  const document = { network: { cni }, k0s: {} } as Document;
  return evaluateMachineHealth(now, { before, document, skip: new Set(skip) }).problems.length > 0;
}

test.each([
  ["array data", false, true],
  ["add-on metallb", false, true],
  ["etcd member c3", false, true],
  ["disk S6PNNJ0X", false, false],
  ["clock", false, false],
  ["node", true, true],
  ["virtual address", true, true],
  ["overlay wg0", true, true],
])("the check %s fails the run if it failed before: %p, and if it is new: %p", (name, ifOld, ifNew) => {
  const now = statusWith([name]);
  expect([fails(now, now), fails(now, statusWith([]))]).toEqual([ifOld, ifNew]);
});

test("an unhealthy machine, a new drift and a machine out of service fail the run", () => {
  const unhealthy = statusWith([], { health: { verdict: "unhealthy", checks: [{ name: "array data", ok: false }] } });
  const drifted = statusWith([], { config: { state: "drifted", reasons: [] } });
  expect(fails(unhealthy, unhealthy)).toBe(true);
  expect([fails(drifted, statusWith([])), fails(drifted, drifted)]).toEqual([true, false]);
  expect(fails(statusWith([], { bootstrapped: false }), statusWith([]))).toBe(true);
});

test("a skipped controller and a CNI that is yet to be installed do not fail the run", () => {
  expect(fails(statusWith(["etcd member C3"]), statusWith([]), { skip: ["c3"] })).toBe(false);
  expect(fails(statusWith(["node"]), statusWith([]), { cni: "custom" })).toBe(false);
});

test("an add-on is unfinished until the node reports it as released", () => {
  const document = { k0s: { patch: {} }, addons: ["a", "b", "c"].map((name) => ({ name })) } as unknown as Document;
  const addons = [
    { name: "a", state: "released" },
    { name: "b", state: "pending", waitingFor: ["its image"] },
  ];
  expect(listUnfinishedAddons(statusWith([], { addons }), document)).toEqual([
    "add-on b is pending: its image",
    "add-on c is pending",
  ]);
});
