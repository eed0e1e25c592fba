import { expect, test } from "bun:test";
import { buildAddonReports } from "./report.ts";

/** k0s 1.36.3 reported this error after a restart while the chart repository was down. */
const ERROR = `can't create Helm commands for chart "k0s-addon-chart-stock": failed to initialize repository: can't add repository: "repo" is not a valid chart repository or cannot be reached: Get "https://10.0.2.2:45475/index.yaml": dial tcp 10.0.2.2:45475: connect: connection refused`;
const RELEASE = { name: "stock", namespace: "default", version: "1.0.0" };

function reportOn(chart: object) {
  const charts = new Map([["stock", { revision: 1, updated: "now", error: ERROR, wanted: RELEASE, ...chart }]]);
  return buildAddonReports(charts, new Map(), { refused: undefined, nowMs: 0 })[0];
}

test("says that an unreachable repository leaves an installed release unchanged", () => {
  const report = reportOn({ released: RELEASE });
  expect(report?.state).toBe("failing");
  expect(report?.problem).toMatch(/the installed release is unchanged.*use a chart file.*connection refused$/);
});

test("shows k0s's error unchanged if the add-on was never installed", () => {
  expect(reportOn({})).toMatchObject({ state: "failing", problem: ERROR });
});
