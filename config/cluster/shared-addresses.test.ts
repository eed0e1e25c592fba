import { expect, test } from "bun:test";
import { NOW_MS_FOR_APPLIED_DOCUMENT } from "../load.ts";
import { parseClusterFile } from "./load.ts";

const HA = "controllers: {ha: {enabled: true, virtualIP: 192.0.2.100/24}}";
const link = (cidr: string, more = ""): string =>
  `{links: [{match: eno1, dhcp4: true, addresses: ["${cidr}"]${more}}]}`;
const patch = (spec: string): string => `{k0s: {patch: {spec: ${spec}}}}`;
const overlay = (more = ""): string => `{wireguard: [{name: wg1, address: 10.8.0.1/24, generateKey: true${more}}]}`;
const ROUTED = link("10.1.0.5/24", ", gateway: 10.1.0.1");

/** The machines m0 to m2 are controllers, and m3 and m4 are workers. Their addresses start at 192.0.2.10. */
function check(head: string, documents: Readonly<Record<number, string>>, nowMs = 0): readonly string[] {
  const machines = [0, 1, 2, 3, 4].map(
    (at) =>
      `{name: m${at}, role: ${at < 3 ? "controller" : "worker"}, address: 192.0.2.1${at}, document: ${documents[at] ?? "{}"}}`,
  );
  const text = `all: {cluster: {endpoint: 192.0.2.100}}\n${head}\nmachines: [${machines.join(", ")}]`;
  return parseClusterFile(text, { nowMs }).findings.map(({ code, path }) => `${code} ${path}`);
}

const LINK_OF_M4 = "machines[4].document.links[0].addresses[0]";

test.each<[string, string, Record<number, string>, string]>([
  ["another machine's address on a link", "", { 4: link("192.0.2.13/24") }, LINK_OF_M4],
  [
    "the copy, also above its original",
    "",
    { 3: link("192.0.2.14/24"), 4: link("192.0.2.14/24") },
    LINK_OF_M4.replace("4", "3"),
  ],
  ["a second address in the machines' subnet", "", { 3: link("192.0.2.50/24"), 4: link("192.0.2.50/24") }, LINK_OF_M4],
  ["one address on two links with a gateway", "", { 3: ROUTED, 4: ROUTED }, LINK_OF_M4],
  [
    "one address in the subnet for Kubernetes",
    "workers: {node: {addresses: [10.1.0.0/24]}}",
    { 3: link("10.1.0.5/24"), 4: link("10.1.0.5/24") },
    LINK_OF_M4,
  ],
  ["the virtual IP on a worker", HA, { 4: link("192.0.2.100/24") }, LINK_OF_M4],
  ["a shared node address", "workers: {node: {addresses: [10.1.0.5]}}", {}, "workers.node.addresses[0]"],
  [
    "a shared overlay address for Kubernetes",
    `workers: ${overlay(", nodeAddress: true")}`,
    {},
    "workers.wireguard[0].address",
  ],
  ["another machine's address for the API", "workers: {api: {listen: [192.0.2.13]}}", {}, "workers.api.listen[0]"],
  [
    "a shared API server address",
    `controllers: ${patch("{api: {address: 192.0.2.10}}")}`,
    {},
    "controllers.k0s.patch.spec.api.address",
  ],
  [
    "a shared etcd address",
    `controllers: ${patch("{storage: {etcd: {peerAddress: 10.1.0.5}}}")}`,
    {},
    "controllers.k0s.patch.spec.storage.etcd.peerAddress",
  ],
  [
    "a shared address in a flag",
    `controllers: ${patch("{scheduler: {extraArgs: {bind-address: 10.1.0.5}}}")}`,
    {},
    "controllers.k0s.patch.spec.scheduler.extraArgs.bind-address",
  ],
  [
    "another controller's address in a patch",
    "",
    { 1: patch("{api: {address: 192.0.2.10}}") },
    "machines[1].document.k0s.patch.spec.api.address",
  ],
])("refuses %s, except for nodes in service", (_, head, documents, path) => {
  expect(check(head, documents)).toEqual([`conflict ${path}`]);
  expect(check(head, documents, NOW_MS_FOR_APPLIED_DOCUMENT)).toEqual([]);
});

test.each<[string, string, Record<number, string>, string]>([
  ["a port of their own, in any notation", "", { 3: link("fd00::5/64"), 4: link("FD00:0::5/64") }, LINK_OF_M4],
  ["the LANs of a mesh", "mesh: {network: 10.9.0.0/24}", { 3: ROUTED, 4: ROUTED }, LINK_OF_M4],
  ["a tunnel", `workers: ${overlay()}`, {}, "workers.wireguard[0].address"],
])("only warns if machines repeat an address on %s", (_, head, documents, path) => {
  expect(check(head, documents)).toEqual([`shared-address ${path}`]);
});

test.each<[string, string, Record<number, string>]>([
  ["a machine's own address", "", { 1: patch("{api: {address: 192.0.2.11}}"), 4: link("192.0.2.14/24") }],
  ["a shared subnet", "workers: {node: {addresses: [10.1.0.0/24]}}", {}],
  ["a link-local address", "", { 3: link("169.254.0.5/16"), 4: link("169.254.0.5/16") }],
  ["a wildcard", `controllers: ${patch("{scheduler: {extraArgs: {bind-address: 0.0.0.0}}}")}`, {}],
  ["an advertised load balancer", `controllers: ${patch("{api: {address: 192.0.2.100}}")}`, {}],
])("accepts %s", (_, head, documents) => {
  expect(check(head, documents)).toEqual([]);
});
