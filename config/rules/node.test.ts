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
