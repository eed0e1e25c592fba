import { expect, test } from "bun:test";
import { REPOSITORY_ERROR } from "../../test/support/helm-records.ts";
import { buildAddonReports } from "./report.ts";

const RELEASE = { name: "stock", namespace: "default", version: "1.0.0" };

function reportOn(chart: object) {
  const charts = new Map([
    ["stock", { revision: 1, updated: "now", error: REPOSITORY_ERROR, wanted: RELEASE, ...chart }],
  ]);
  return buildAddonReports(charts, new Map(), { refused: undefined, nowMs: 0 })[0];
}

test("says that an unreachable repository leaves an installed release unchanged", () => {
  const report = reportOn({ released: RELEASE });
  expect(report?.state).toBe("failing");
  expect(report?.problem).toMatch(/the installed release is unchanged.*use a chart file.*connection refused$/);
});

test("shows k0s's error unchanged if the add-on was never installed", () => {
  expect(reportOn({})).toMatchObject({ state: "failing", problem: REPOSITORY_ERROR });
});
