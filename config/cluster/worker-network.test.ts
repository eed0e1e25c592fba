import { expect, test } from "bun:test";
import { parseClusterFile } from "./load.ts";

const MACHINES = `machines:
  - {name: c1, role: controller, address: 192.0.2.11, document: OWN}
  - {name: w1, role: worker, address: 192.0.2.21}
  - {name: w2, role: worker, address: 192.0.2.22}`;
const patchOf = (network: object): string => JSON.stringify({ k0s: { patch: { spec: { network } } } });

function load(blocks: string, own = "{}") {
  const { cluster, findings } = parseClusterFile(`${blocks}\n${MACHINES.replace("OWN", own)}`, { nowMs: 0 });
  const spec: unknown = cluster?.machines[1]?.settings.k0s.patch["spec"];
  return { spec, findings: findings.map(({ code, path }) => `${code} ${path}`) };
}

test.each<[object]>([
  [{ podCIDR: "172.20.0.0/16", serviceCIDR: "172.21.0.0/16" }],
  [{ provider: "calico", calico: { vxlanPort: 8472 } }],
  [{ dualStack: { enabled: true, IPv6podCIDR: "fd20::/108", IPv6serviceCIDR: "fd21::/108" } }],
])("a worker gets %j from all, controllers or a controller's document", (network) => {
  const block = patchOf({ ...network, kubeProxy: { mode: "ipvs" } });
  for (const loaded of [load(`all: ${block}`), load(`controllers: ${block}`), load("", block)])
    expect(loaded).toEqual({ spec: { network }, findings: [] });
});

test("a worker gets the controllers' CNI, unless it has that already", () => {
  expect(load("controllers: {network: {cni: custom}}").spec).toEqual({ network: { provider: "custom" } });
  expect(load("all: {network: {cni: custom}}")).toEqual({ spec: undefined, findings: [] });
});

test("a worker that was built with another range gets the cluster's, also if that is the default", () => {
  expect(load("workers: {network: {podCIDR: 172.20.0.0/16}}").spec).toEqual({ network: { podCIDR: "10.244.0.0/16" } });
});

test("only a worker with a proxy gets the cluster's domain and endpoint, which must bypass it", () => {
  const [controllers, own] = [
    "controllers: {cluster: {endpoint: k8s.example.net}}",
    patchOf({ clusterDomain: "shop" }),
  ];
  expect(load(controllers, own)).toEqual({ spec: undefined, findings: [] });
  expect(load(`${controllers}\nall: {proxy: {https: "http://192.0.2.3:3128"}}`, own)).toEqual({
    spec: { network: { clusterDomain: "shop" }, api: { externalAddress: "k8s.example.net" } },
    findings: [],
  });
});

test("a differing value in the workers' own patch is kept, with one warning", () => {
  const network = { podCIDR: "172.20.0.0/16" };
  expect(load(`workers: ${patchOf(network)}`)).toEqual({
    spec: { network },
    findings: ["controllers-differ workers.k0s.patch.spec.network.podCIDR"],
  });
});
