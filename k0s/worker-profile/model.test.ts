import { expect, test } from "bun:test";
import type { Document } from "../../config/document.ts";
import { BUILT_IN_KUBELET_SETTINGS as BUILT_IN, toKubeletConfig } from "../../test/support/fake-worker-profile.ts";
import { changesWorkerProfile, findUnloadedSettings } from "./model.ts";

const compare = (loaded: object, profile: object, builtIn: object = {}) =>
  findUnloadedSettings(toKubeletConfig(loaded), { ...BUILT_IN, ...profile }, { ...BUILT_IN, ...builtIn });

test("what k0s adds on each node is no difference", () => {
  expect(compare({}, {})).toEqual([]);
});

test.each([
  [{}, { seccompDefault: true, podPidsLimit: 512 }, ["podPidsLimit", "seccompDefault"]],
  [{ podPidsLimit: 512 }, {}, ["podPidsLimit"]],
  [{}, { tlsMinVersion: "VersionTLS13" }, ["tlsMinVersion"]],
  [{ imageMaximumGCAge: "1h0m0s" }, {}, ["imageMaximumGCAge"]],
  [{}, { resolvConf: "/etc/other.conf" }, ["resolvConf"]],
  [{}, { evictionHard: { "memory.available": "1Gi" } }, ["evictionHard.memory.available"]],
])("a kubelet with %j has not loaded the profile %j", (loaded, profile, names) => {
  expect(compare(loaded, profile)).toEqual(names);
});

test("a built-in value or an unset field that another k0s version has is no difference", () => {
  const upgraded = { tlsMinVersion: "VersionTLS13", newSetting: true };
  expect(compare({ oldPeriod: "0s" }, upgraded, upgraded)).toEqual([]);
});

test("a feature gate is a difference, although k0s puts it into every profile", () => {
  const gates = { featureGates: { UserNamespacesSupport: false } };
  expect(compare({}, gates, gates)).toEqual(["featureGates.UserNamespacesSupport"]);
});

test.each([
  [{ workerProfiles: [{ name: "default", values: { maxPods: 50 } }] }, true],
  [{ workerProfiles: [{ name: "other", values: { maxPods: 50 } }] }, false],
  [{ featureGates: [{ name: "A", enabled: true }] }, true],
  [{ featureGates: [{ name: "A", enabled: true, components: ["kube-apiserver"] }] }, false],
])("the patch %j changes the nodes' profile: %p", (spec, isChanged) => {
  const withPatch = (patch: object) => ({ k0s: { patch } }) as Document;
  expect(changesWorkerProfile(withPatch({}), withPatch({ spec }))).toBe(isChanged);
});
