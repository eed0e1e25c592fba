import { describe, expect, test } from "bun:test";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../load.ts";
import { SAMPLE_WIREGUARD_KEY, testRuleCases } from "../../test/support/rule-cases.ts";

const overlay = (address: string): string =>
  `wireguard: [{name: wg0, address: ${address}, generateKey: true, peers: [{publicKey: ${SAMPLE_WIREGUARD_KEY}, allowedIPs: [192.0.2.7/32]}]}]\n`;
const ha = (address: string): string =>
  `cluster: {endpoint: a.example}\nha: {enabled: true, virtualIP: ${address}, authPass: abc}\n`;
const withAddresses = (entries: string): string => `role: single\nnode: {addresses: [${entries}]}\n`;

describe("network ranges", () =>
  testRuleCases([
    [
      "accepts separate pod and service ranges",
      "role: single\nnetwork: {podCIDR: 10.1.0.0/16, serviceCIDR: 10.2.0.0/16}\n",
    ],
    ["refuses a /32 service range", "role: single\nnetwork: {serviceCIDR: 10.2.0.0/32}\n", "value network.serviceCIDR"],
    ["accepts a /29 service range", "role: single\nnetwork: {serviceCIDR: 10.2.0.0/29}\n"],
    [
      "reports the later of overlapping pod and service ranges",
      "role: single\nnetwork: {serviceCIDR: 10.0.0.0/8, podCIDR: 10.2.0.0/16}\n",
      "conflict network.podCIDR",
    ],
    [
      "refuses a pod range that overlaps the default service range",
      "role: single\nnetwork: {podCIDR: 10.96.0.0/16}\n",
      "conflict network.podCIDR",
    ],
    [
      "refuses an overlay in the pod range",
      `role: single\n${overlay("10.244.0.1/24")}`,
      "conflict wireguard[0].address",
    ],
    [
      "refuses one of several overlay addresses in the service range",
      `role: single\n${overlay("[192.0.2.1/24, 10.96.0.9/24]")}`,
      "conflict wireguard[0].address[1]",
    ],
    [
      "reports the range if it comes after the overlay",
      `role: single\n${overlay("10.9.0.1/24")}network: {podCIDR: 10.9.0.0/16}\n`,
      "conflict network.podCIDR",
    ],
    ["refuses the virtual IP in the pod range", `role: controller\n${ha("10.244.0.9/24")}`, "conflict ha.virtualIP"],
    ["compares only the virtual IP, not its subnet", `role: controller\n${ha("10.1.0.9/8")}`],
    ["refuses a node address in the pod range", withAddresses("10.244.0.11"), "conflict node.addresses[0]"],
    [
      "refuses a node subnet in the service range",
      withAddresses("192.0.2.0/24, 10.96.1.0/24"),
      "conflict node.addresses[1]",
    ],
    ["accepts a node subnet that contains the pod range", withAddresses("10.244.0.0/14")],
    ["refuses a range with host bits set", "role: single\nnetwork: {podCIDR: 10.1.0.1/16}\n", "value network.podCIDR"],
    ["refuses an IPv6 pod range", "role: single\nnetwork: {podCIDR: 'fd00::/48'}\n", "value network.podCIDR"],
  ]));

test("an applied document with a node address in the pod range still opens", () => {
  expect(parseDocument(withAddresses("10.244.0.11"), { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT }).findings).toEqual([]);
});
