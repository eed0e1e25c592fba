import { describe } from "bun:test";
import { testRuleCases } from "../../test/support/rule-cases.ts";

const stack = "manifests: [{name: s, files: [{name: a.yaml, content: '{apiVersion: v1, kind: Namespace}'}]}]\n";
const network = (handover: string, cni = "custom"): string =>
  `role: controller\nnetwork: {cni: ${cni}, handover: ${handover}}\n${stack}`;

describe("network.handover", () =>
  testRuleCases([
    [
      "accepts automatic with a stack and an application",
      network("{mode: automatic, stack: s, application: {name: a, namespace: b}}"),
    ],
    ["manual needs no application", network("{mode: manual, stack: s}")],
    ["disabled needs nothing", network("{mode: disabled}")],
    ["requires a custom CNI", network("{mode: disabled}", "calico"), "conflict network.handover"],
    ["manual requires a stack", network("{mode: manual}"), "missing network.handover.stack"],
    [
      "automatic requires an application",
      network("{mode: automatic, stack: s}"),
      "missing network.handover.application",
    ],
    ["refuses an undeclared stack", network("{mode: manual, stack: t}"), "reference network.handover.stack"],
    ["requires a mode", network("{stack: s}"), "missing network.handover.mode"],
  ]));
