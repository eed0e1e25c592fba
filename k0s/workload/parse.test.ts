import { expect, test } from "bun:test";
import { findPodCause } from "./cause.ts";
import { parseWorkloadStatus, readHealthLabel } from "./parse.ts";

test("a selector's labels and expressions become one query", () => {
  const matchExpressions = [
    { key: "tier", operator: "NotIn", values: ["a", "b"] },
    { key: "live", operator: "Exists" },
    { key: "canary", operator: "DoesNotExist" },
  ];
  const spec = { selector: { matchLabels: { app: "web" }, matchExpressions } };
  expect(parseWorkloadStatus("Deployment", { spec }).selector).toBe("app=web,tier notin (a,b),live,!canary");
});

test.each([
  ["StatefulSet", {}, true],
  ["StatefulSet", { updateStrategy: { type: "OnDelete" } }, false],
  ["StatefulSet", { updateStrategy: { rollingUpdate: { partition: 2 } } }, false],
  ["Deployment", { paused: true }, false],
] as const)("a %s with %j and one of three pods updated is rolling out: %p", (kind, spec, expected) => {
  const object = { spec: { replicas: 3, ...spec }, status: { replicas: 3, updatedReplicas: 1 } };
  expect(parseWorkloadStatus(kind, object).isRollingOut).toBe(expected);
});

test("a change that the controller manager has not seen yet counts as a rollout", () => {
  const object = { metadata: { generation: 2 }, status: { observedGeneration: 1 } };
  expect(parseWorkloadStatus("DaemonSet", object).isRollingOut).toBe(true);
});

test.each([
  ["Error", "crash"],
  ["Unknown", "starting"],
])("a container whose second short run ended with the reason %s has a cause of the kind %s", (reason, kind) => {
  const run = { startedAt: "2027-01-01T00:00:00Z", finishedAt: "2027-01-01T00:01:00Z", exitCode: 1 };
  const container = { state: { terminated: { ...run, reason } }, lastState: { terminated: run } };
  expect<string>(findPodCause({ status: { containerStatuses: [container] } }).kind).toBe(kind);
});

test("the health label may have any letter case, and another value counts as no label", () => {
  const values = ["Include", "EXCLUDE", "inclde", ""];
  const read = values.map((value) => readHealthLabel({ metadata: { labels: { "corium/health": value } } }));
  expect(read).toEqual(["include", "exclude", undefined, undefined]);
});
