import { expect, test } from "bun:test";
import type { NodeAnswer } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import { canRunPods, evaluateAddons, evaluateMachineHealth, listNotInForce } from "./health.ts";

const statusWith = (failed: readonly string[], more: object = {}) =>
  ({
    bootstrapped: true,
    storage: { arrays: [] },
    config: { state: "in-sync", reasons: [] },
    health: {
      verdict: "degraded",
      checks: failed.map((name) => ({ name, code: name.split(" ")[0], subject: name.split(" ")[1], ok: false })),
    },
    ...more,
  }) as unknown as NodeAnswer;

function fails(now: NodeAnswer, before: NodeAnswer, { cni = "kuberouter", skip = [] as string[] } = {}): boolean {
  const document = { network: { cni }, k0s: {} } as Document;
  return evaluateMachineHealth(now, { before, document, skip: new Set(skip) }).problems.length > 0;
}

test.each([
  ["array-degraded data", false, true],
  ["addon-failing metallb", true, true],
  ["etcd-member-down c3", false, true],
  ["disk-failing S6PNNJ0X", false, false],
  ["clock-suspect", false, false],
  ["dns-silent", false, false],
  ["node-not-ready", true, true],
  ["vip-unheld", true, true],
  ["overlay-down wg0", true, true],
  ["manifests-rejected shop", true, true],
  ["not-mounted /srv/data", true, true],
  ["volume-locked vault", true, true],
  ["firewall-changed", true, true],
  ["of-a-later-release", false, true],
])("the check %s fails the run if it failed before: %p, and if it is new: %p", (name, ifOld, ifNew) => {
  const now = statusWith([name]);
  expect([fails(now, now), fails(now, statusWith([]))]).toEqual([ifOld, ifNew]);
});

test.each([
  ["encrypted", false],
  ["encrypting", true],
  ["decrypting", true],
  ["unknown", true],
])("Secrets in the state %s keep the run waiting: %p", (secretEncryption, isWaiting) => {
  const now = statusWith([], { secretEncryption });
  expect(fails(now, now)).toBe(isWaiting);
});

test("an unhealthy machine, a drift and a machine out of service fail the run", () => {
  const unhealthy = statusWith([], {
    health: { verdict: "unhealthy", checks: [{ name: "array data", code: "array-degraded", ok: false }] },
  });
  const drifted = statusWith([], { config: { state: "drifted", reasons: [] } });
  expect(fails(unhealthy, unhealthy)).toBe(true);
  expect([fails(drifted, statusWith([])), fails(drifted, drifted)]).toEqual([true, true]);
  expect(fails(statusWith([], { bootstrapped: false }), statusWith([]))).toBe(true);
});

test("the drift of a degraded array, and a change that was already pending, do not fail a rerun", () => {
  const array = statusWith(["array-degraded data"], {
    config: { state: "drifted", reasons: ["array data is degraded"] },
  });
  const pending = statusWith([], { config: { state: "pending", reasons: ["the document was edited"] } });
  expect([fails(array, array), fails(pending, pending), fails(pending, statusWith([]))]).toEqual([false, false, true]);
});

test("a rejected manifest is not in force, but a failing disk is no difference from the file", () => {
  const document = { k0s: { patch: {} }, addons: [] } as unknown as Document;
  const status = statusWith(["disk-failing S6PNNJ0X", "manifests-rejected shop"]);
  expect(listNotInForce({ status, document }, true)).toEqual(["manifests-rejected shop: failed"]);
});

test("a skipped controller and a CNI that is yet to be installed do not fail the run", () => {
  expect(fails(statusWith(["etcd-member-down C3"]), statusWith([]), { skip: ["c3"] })).toBe(false);
  expect(fails(statusWith(["node-not-ready"]), statusWith([]), { cni: "custom" })).toBe(false);
});

function evaluateAddon(report: object | undefined, { version = "2.0.0", runsPods = true } = {}) {
  const document = { k0s: { patch: {} }, addons: [{ name: "web", version }] } as unknown as Document;
  const status = statusWith([], report && { addons: [{ name: "web", ...report }] });
  return evaluateAddons({ status, document }, runsPods);
}

test.each([
  [undefined, "add-on web has not been checked", false],
  [{ state: "pending" }, "add-on web is not installed", false],
  [{ state: "pending", installing: true }, "add-on web is being installed", false],
  [{ state: "pending", waitingFor: ["its image"] }, "add-on web is pending: its image", false],
  [{ state: "released", version: "1.0.0" }, "add-on web is at version 1.0.0, but the file has 2.0.0", true],
  [{ state: "failing", version: "2.0.0" }, "add-on web is failing", true],
  [{ state: "failing", problem: "no such kind" }, "add-on web: no such kind", true],
])("the report %j fails the run with %p, and also if no pod can run: %p", (report, text, failsWithoutPods) => {
  const found = [expect.stringContaining(text)];
  expect(evaluateAddon(report).problems).toEqual(found);
  expect(evaluateAddon(report, { runsPods: false })[failsWithoutPods ? "problems" : "warnings"]).toEqual(found);
});

test.each(["2.0.0", "v2.0.0", "2.0", ">=1.0.0", ""])("a release of v2.0.0+b1 matches the version %p", (version) => {
  expect(evaluateAddon({ state: "released", version: "v2.0.0+b1" }, { version }).problems).toEqual([]);
});

test.each([true, false])("a cluster with its own CNI runs pods if a node is Ready: %p", (ok) => {
  const document = { role: "single", network: { cni: "custom" }, k0s: {} } as Document;
  expect(canRunPods([{ document, status: statusWith([], { kubernetes: { nodeReady: ok } }) }])).toBe(ok);
});
