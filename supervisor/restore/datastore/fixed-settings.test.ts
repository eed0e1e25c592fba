import { expect, test } from "bun:test";
import type { Document } from "../../../config/document.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../../../config/load.ts";
import { lintRestoreFixedSettings } from "./fixed-settings.ts";

function documentWith(fields: object): Document {
  const { document, findings } = parseDocument(JSON.stringify({ role: "single", ...fields }), {
    nowMs: NOW_MS_FOR_APPLIED_DOCUMENT,
  });
  if (document === undefined) throw new Error(JSON.stringify(findings));
  return document;
}

test("reports a different CNI as an error, even if k0s.patch sets it", () => {
  const patched = documentWith({ k0s: { patch: { spec: { network: { provider: "calico" } } } } });
  expect(lintRestoreFixedSettings(documentWith({}), patched)).toMatchObject([
    { severity: "error", path: "k0s.patch.spec.network.provider" },
  ]);
  expect(lintRestoreFixedSettings(documentWith({ network: { cni: "calico" } }), patched)).toEqual([]);
});

test("reports a different kubelet directory as an error", () => {
  const own = documentWith({ cluster: { kubeletDirectory: "/var/lib/k0s/kubelet" } });
  const error = { severity: "error", path: "cluster.kubeletDirectory" };
  expect(lintRestoreFixedSettings(own, documentWith({}))).toMatchObject([error]);
  expect(lintRestoreFixedSettings(documentWith({}), own)).toMatchObject([error]);
  expect(lintRestoreFixedSettings(own, own)).toEqual([]);
});

const patchNetwork = (network: object) => ({ k0s: { patch: { spec: { network } } } });
const dualStack = (IPv6podCIDR: string) =>
  patchNetwork({ dualStack: { enabled: true, IPv6podCIDR, IPv6serviceCIDR: "fd01::/108" } });

test.each([
  [{}, { network: { cni: "calico" } }, "set network.cni to kuberouter"],
  [{}, { network: { podCIDR: "172.20.0.0/16" } }, "set network.podCIDR to 10.244.0.0/16"],
  [{ network: { serviceCIDR: "172.21.0.0/16" } }, {}, "set network.serviceCIDR to 172.21.0.0/16"],
  [{}, patchNetwork({ clusterDomain: "shop.internal" }), "set k0s.patch.spec.network.clusterDomain to cluster.local"],
  [dualStack("fd00::/108"), {}, "set k0s.patch.spec.network.dualStack.enabled to true"],
  [dualStack("fd00::/108"), dualStack("fd02::/108"), "set k0s.patch.spec.network.dualStack.IPv6podCIDR to fd00::/108"],
])("refuses %j to %j, and names the backup's value", (before, after, hint) => {
  expect(lintRestoreFixedSettings(documentWith(before), documentWith(after))).toMatchObject([
    { severity: "error", hint },
  ]);
});

test.each([
  [{}, patchNetwork({ clusterDomain: "cluster.local", dualStack: { enabled: false } })],
  [dualStack("fd00::/108"), dualStack("FD00:0::/108")],
  [{ role: "controller" }, { role: "controller", cluster: { endpoint: "192.0.2.9" } }],
])("accepts %j to %j", (before, after) => {
  expect(lintRestoreFixedSettings(documentWith(before), documentWith(after))).toEqual([]);
});
