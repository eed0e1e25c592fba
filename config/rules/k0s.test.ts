import { describe } from "bun:test";
import { testRuleCases } from "../../test/support/rule-cases.ts";

const worker = "role: worker\njoin: {tokenFrom: {file: /t}}\n";

describe("k0s.patch", () =>
  testRuleCases([
    ["accepts arbitrary content", "role: single\nk0s: {patch: {spec: {a: [1, null, {b: c}]}}}\n"],
    [
      "accepts a dual-stack patch on a worker",
      `${worker}k0s: {patch: {spec: {network: {dualStack: {enabled: true}}}}}\n`,
    ],
    [
      "warns that other patches have no effect on a worker",
      `${worker}k0s: {patch: {spec: {a: 1}}}\n`,
      "no-effect k0s.patch",
    ],
    ["accepts an empty patch on a worker", `${worker}k0s: {patch: {}}\n`],
    [
      "refuses an integer that would lose precision",
      "role: single\nk0s: {patch: {a: [12345678901234567890]}}\n",
      "value k0s.patch.a[0]",
    ],
    ["accepts the largest safe integer", "role: single\nk0s: {patch: {a: 9007199254740991}}\n"],
    ["refuses a merge key without a map", "role: single\nk0s: {patch: {a: {<<: b}}}\n", "unknown-key k0s.patch.a.<<"],
    ["refuses a patch that is a string", "role: single\nk0s: {patch: spec}\n", "type k0s.patch"],
  ]));
