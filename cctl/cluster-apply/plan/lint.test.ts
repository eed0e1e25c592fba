import { expect, test } from "bun:test";
import { fail } from "../../../lib/core/app-error.ts";
import { lintMachine } from "./lint.ts";
import type { ApplyRequest, InspectedMachine } from "../model.ts";
import { checkFoundingMachineListed, keepsItsDocument } from "./select.ts";

const [address, mac] = ["192.0.2.11", "52:54:00:00:00:11"];

test.each([
  ["was renamed and moved", { address }, { name: "c9", address: "192.0.2.19" }, "old", true],
  ["was wiped and has its address", { address }, { address }, "new", true],
  ["was wiped and has its MAC address", { mac }, { mac }, "new", true],
  ["shares only its name with a machine", { address }, { name: "c1", address: "192.0.2.19" }, "new", false],
])("a founder that %s", (_, recorded, machine, fingerprint, isListed) => {
  const machines = [{ machine, pin: { fingerprint } } as InspectedMachine];
  const problems = checkFoundingMachineListed(machines, { name: "c1", fingerprint: "old", ...recorded }, "shop.json");
  expect(problems.length === 0).toBe(isListed);
});

test("while the members are unknown, a failed first boot is retried only with the same document", () => {
  const failed = {
    machine: { name: "c2" },
    status: { setup: { state: "failed" } },
    current: { text: "first" },
  } as InspectedMachine;
  const lint = (text: string) => lintMachine({ ...failed, text }, fail("etcd", "no quorum"), {} as ApplyRequest);
  expect(lint("first")).toEqual([]);
  expect(lint("edited")[0]?.message).toContain("members are unknown");
});

test.each([
  ["waiting", "edited", false],
  ["waiting", "first", true],
  ["running", "edited", true],
])("a first boot that is %s keeps its document instead of the %s one: %p", (state, text, isKept) => {
  const status = { operation: { kind: "bootstrap" }, setup: { state } };
  expect(keepsItsDocument({ ...({ status, current: { text: "first" } } as InspectedMachine), text })).toBe(isKept);
});
