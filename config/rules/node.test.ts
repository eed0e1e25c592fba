import { describe } from "bun:test";
import { testRuleCases } from "../../test/support/rule-cases.ts";

describe("node", () =>
  testRuleCases([
    ["accepts labels in a custom domain", 'role: single\nnode: {labels: {example.com/x: a, pool: "", b: A.b_c}}\n'],
    ["refuses an invalid label key", "role: single\nnode: {labels: {'a b': c}}\n", 'value node.labels["a…"]'],
    [
      "refuses a label that the kubelet may not set",
      "role: single\nnode: {labels: {node-role.kubernetes.io/x: a}}\n",
      'value node.labels["node-role.kubernetes.io/x"]',
    ],
    ["accepts a label that the kubelet may set", "role: single\nnode: {labels: {topology.kubernetes.io/zone: a}}\n"],
    [
      "warns about a label value that YAML 1.1 reads as a boolean",
      "role: single\nnode: {labels: {a: no}}\n",
      "ambiguous-text node.labels.a",
    ],
    [
      "warns about a taint value that YAML 1.1 reads as a boolean",
      "role: single\nnode: {taints: [{key: a, value: on, effect: NoExecute}]}\n",
      "ambiguous-text node.taints[0].value",
    ],
    ["accepts such a value in quotes", "role: single\nnode: {labels: {a: 'no'}}\n"],
    [
      "refuses a value that would break k0s's command line",
      "role: single\nnode: {labels: {a: 'x%y'}}\n",
      "value node.labels.a",
    ],
    [
      "refuses a duplicate taint",
      "role: single\nnode: {taints: [{key: a, effect: NoSchedule}, {key: a, value: b, effect: NoSchedule}]}\n",
      "conflict node.taints[1]",
    ],
    [
      "accepts the same taint key with another effect",
      "role: single\nnode: {taints: [{key: a, effect: NoSchedule}, {key: a, effect: NoExecute}]}\n",
    ],
    [
      "refuses a taint without an effect",
      "role: single\nnode: {taints: [{key: a}]}\n",
      "missing node.taints[0].effect",
    ],
  ]));

const withAddresses = (list: string, more = ""): string => `role: single\nnode: {addresses: [${list}]}\n${more}\n`;

describe("node.addresses", () =>
  testRuleCases([
    ["accepts addresses and subnets", withAddresses("192.0.2.11, 10.2.0.0/24")],
    ["refuses an interface name", withAddresses("eno2"), "value node.addresses[0]"],
    ["refuses a range of all addresses", withAddresses("0.0.0.0/0"), "value node.addresses[0]"],
    ["refuses an address with a prefix length", withAddresses("192.0.2.11/24"), "value node.addresses[0]"],
    ["refuses a list without IPv4", withAddresses("'fd00::/64'"), "value node.addresses"],
    ["warns about IPv6 without dual stack", withAddresses("192.0.2.11, 'fd00::/64'"), "no-effect node.addresses[1]"],
    [
      "refuses an overlay that also provides the address",
      withAddresses(
        "192.0.2.11",
        "wireguard: [{name: wg0, address: 10.9.0.1/24, generateKey: true, nodeAddress: true}]",
      ),
      "conflict node.addresses",
    ],
    [
      "warns about a patch that overrides it",
      withAddresses("192.0.2.11", "k0s: {patch: {spec: {api: {address: 192.0.2.12}}}}"),
      "overruled node.addresses",
    ],
  ]));
