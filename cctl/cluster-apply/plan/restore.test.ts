import { expect, test } from "bun:test";
import type { ClusterPlan } from "../model.ts";
import { continuesRestore } from "./restore.ts";

const planWith = (disks: readonly object[], fields: object = {}) =>
  ({
    machines: [
      { label: "w1", pin: { fingerprint: "a" }, action: "set-up", text: "", answer: { firstBoot: { disks } } },
    ],
    departures: [],
    ...fields,
  }) as unknown as ClusterPlan;

const erased = (serial: string) => ({ effect: "erased", snapshot: { serial } });
const agreed = planWith([erased("A")], { restore: { backup: { manifest: { controllers: [] } } } });

test("the second plan of a restore needs no question if it erases only the disks of the first", () => {
  expect(continuesRestore(planWith([erased("A"), { effect: "reused" }]), agreed)).toBe(true);
});

test("the second plan of a restore asks again before it erases another disk", () => {
  expect(continuesRestore(planWith([erased("A"), erased("B")]), agreed)).toBe(false);
});
