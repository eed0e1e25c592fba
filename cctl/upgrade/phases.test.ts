import { expect, test } from "bun:test";
import type { UpgradeClusterAnswer } from "../../api/upgrade-cluster.ts";
import type { IndexedRelease } from "../../lib/bundle/index-model.ts";
import { planReleasePhases } from "./chain-plan.ts";
import type { PlannedUpgradeNode, UpgradeCommandOptions } from "./model.ts";
import { planUpgradePhases } from "./phases.ts";

const OPTIONS = { parallel: 1, isStageOnly: false, mayDrain: true, isClusterIgnored: false };

const nodeNamed = (name: string, more: object = {}): PlannedUpgradeNode => {
  const role = name.startsWith("c") ? "controller+worker" : "worker";
  const status = { hostname: name, role, bootstrapped: true, ...more };
  return { name, label: name, client: {}, status } as PlannedUpgradeNode;
};

function clusterOf(changes: Record<string, Partial<UpgradeClusterAnswer["nodes"][number]>> = {}): UpgradeClusterAnswer {
  const members = ["c1", "c2", "c3"];
  const nodes = [...members, "w1", "w2", "w3"].map((name) => ({ name, ready: true, ...changes[name] }));
  return { controlPlane: { members, leader: "c1" }, nodes };
}

function stepsOf(names: string, options: Partial<typeof OPTIONS>, cluster = clusterOf()): readonly string[] {
  const nodes = names.split(" ").map((name) => nodeNamed(name));
  return planUpgradePhases(nodes, cluster, { ...OPTIONS, ...options }).flatMap(({ steps }) => steps);
}

test("controllers go one at a time whatever --parallel says", () => {
  expect(stepsOf("w1 c1 c2 w2", { parallel: 9 })).toEqual(["one at a time: c2, c1 (leader)", "together: w1, w2"]);
});

test("a batch leaves a worker for the evicted pods", () => {
  expect(stepsOf("w1 w2 w3", { parallel: 3 })).toEqual(["together: w1, w2", "alone: w3"]);
});

test.each([{ ready: false }, { cordon: "other" }] as const)("a worker with %j cannot take a batch's pods", (w3) => {
  expect(stepsOf("w1 w2", { parallel: 2 }, clusterOf({ w3 }))).toEqual(["one at a time: w1, w2"]);
});

test.each([{ mayDrain: false }, { isStageOnly: true }])("with %j only --parallel limits a batch", (options) => {
  expect(stepsOf("w1 w2 w3", { ...options, parallel: 3 })).toEqual(["together: w1, w2, w3"]);
  expect(stepsOf("w1 w2 w3", { ...options, parallel: 2 })).toEqual(["together: w1, w2", "alone: w3"]);
});

test("a controller whose k0s is down goes first, even if it was the leader", () => {
  const nodes = [nodeNamed("c2"), nodeNamed("c1", { kubernetes: { active: false } })];
  expect(planUpgradePhases(nodes, clusterOf(), OPTIONS)[0]?.steps).toEqual(["one at a time: c1 (leader), c2"]);
});

test("each step of an upgrade through several releases names the controllers that it stops", () => {
  const running = { version: "0.2.0", minFrom: "0.1.0", k0sVersion: "v1.36.3+k0s.2", architecture: "amd64" };
  const nodes = ["c1", "w1"].map((name) =>
    Object.assign(nodeNamed(name), { releases: { architecture: "amd64", running } }),
  );
  const listed = [
    { ...running, version: "0.3.0", digest: "3" },
    { ...running, version: "0.4.0", minFrom: "0.3.0", digest: "4" },
  ] as IndexedRelease[];
  const planned = planReleasePhases(listed, nodes, undefined, OPTIONS as UpgradeCommandOptions);
  expect(planned).toMatchObject({ value: [{ stops: [{ label: "c1" }] }, { stops: [{ label: "c1" }] }] });
});
