import { expect, test } from "bun:test";
import { diffDocuments } from "../diff/classify.ts";
import { makeDocument } from "../test/support/document-fixture.ts";
import { describeApplyEffects } from "./consequences.ts";

function planChange(before: object, after: object): { result: string; effects: string } {
  const [running, proposal] = [makeDocument(before), makeDocument(after)];
  const diff = diffDocuments(running, proposal, { fingerprintKey: "key" });
  return { result: diff.result, effects: describeApplyEffects(running, proposal, diff).join("\n") };
}

const withChart = (chart: string, version?: string, more: object = {}): object => ({
  addons: [{ name: "web", namespace: "default", chart, version, ...more }],
});

test.each([
  ["depot/web", "mirror/web"],
  ["depot/web", "oci://r.example/charts/web"],
  ["oci://r.example:5000/web", "depot/web"],
  ["oci://r.example/web:1.0.0", "oci://r.example/web:2.0.0"],
  ["oci://r.example/web", `oci://r.example/web@sha256:${"a".repeat(64)}`],
])("a move from %s to %s is an upgrade", (from, to) => {
  const { result, effects } = planChange(withChart(from, "1.0.0"), withChart(to, "2.0.0"));
  expect(result).toBe("reconcilable");
  expect(effects).toContain("helm changes web from 1.0.0 to 2.0.0");
  expect(effects).toContain(`add-on web now comes from ${to}`);
});

test("a chart with another name is refused", () => {
  expect(planChange(withChart("depot/web"), withChart("oci://r.example/web/db")).result).toBe("refused");
});

test("a new address alone upgrades only an add-on without an exact version", () => {
  const at = (url: string, version?: string) => withChart("r/web", version, { repository: { name: "r", url } });
  const move = (version?: string) => planChange(at("https://a.example", version), at("https://b.example", version));
  expect(move("1.0.0").effects).toContain("helm does not upgrade web until its version or values change");
  expect(move().effects).toContain("helm upgrades web");
});

test("the plan says that a new startup taint does not reach the existing Node", () => {
  const tainted = { node: { taints: [{ key: "cni.istio.io/not-ready", effect: "NoSchedule" }] } };
  expect(planChange({}, tainted).effects).toContain("is set only when the Node registers");
  expect(planChange(tainted, tainted).effects).toBe("");
});
