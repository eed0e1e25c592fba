import { expect, test } from "bun:test";
import { appError } from "../../lib/core/app-error.ts";
import { buildAddonReports } from "../charts/report.ts";
import { withResizeHint } from "./resize-hint.ts";

const HINT = "fix the add-on and apply again";

test.each([
  `StatefulSet.apps "db" is invalid: spec: Forbidden: updates to statefulset spec for fields other than 'replicas', 'ordinals', 'template', 'updateStrategy', 'revisionHistoryLimit', 'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are forbidden`,
  `PersistentVolumeClaim "uploads" is invalid: spec.resources.requests.storage: Forbidden: field can not be less than status.capacity`,
  `persistentvolumeclaims "uploads" is forbidden: only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must support resize`,
])("the result and the status say that nothing needs changing after %s", (error) => {
  expect(withResizeHint(appError("chart-failed", error, { hint: HINT })).hint).toMatch(
    /not enforced, so nothing needs changing.*; otherwise, fix the add-on/,
  );
  const charts = new Map([["shop", { revision: 1, updated: "now", error }]]);
  const [report] = buildAddonReports(charts, new Map(), { refused: undefined, nowMs: 0 });
  expect(report?.problem).toContain("nothing needs changing");
});

test("another failure keeps its hint", () => {
  expect(withResizeHint(appError("chart-failed", "context deadline exceeded", { hint: HINT })).hint).toBe(HINT);
});
