import { expect, test } from "bun:test";
import { fakeHost } from "../../test/support/fake-host.ts";
import { fakeHelmRecords, type HelmRecord, REPOSITORY_ERROR } from "../../test/support/helm-records.ts";
import { createRepositoryErrorFilter } from "./deployed.ts";
import { parseChartStates } from "./parse.ts";
import { evaluateChartProgress, parseConfiguredCharts } from "./progress.ts";

const REGISTRY_ERROR = `can't reconcile upgrade for "k0s-addon-chart-web": can't locate chart \`oci://r.example/web-\`: Get "https://r.example/v2/web/tags/list": dial tcp 10.0.2.2:443: connect: connection refused`;
const DEPLOYED: HelmRecord = { status: "deployed", version: "1.0.0", config: { b: [1], a: "x" } };
const RELEASE = { releaseName: "web", namespace: "apps", version: "1.0.0" };
const VALUES = "a: x\nb: [1]\n";

function chartsWith(spec: object, error = REPOSITORY_ERROR) {
  const item = {
    metadata: { name: "k0s-addon-chart-web" },
    spec: { ...RELEASE, chartName: "depot/web", values: VALUES, ...spec },
    status: { ...RELEASE, revision: 1, updated: "now", error },
  };
  return parseChartStates(JSON.stringify({ items: [item] })) ?? new Map();
}

async function filterChart(spec: object, records = [DEPLOYED], error?: string) {
  const fake = fakeHost();
  fakeHelmRecords(fake, records);
  return (await createRepositoryErrorFilter(fake)(chartsWith(spec, error))).get("web");
}

test.each([
  [{}, REPOSITORY_ERROR],
  [{ version: "" }, REPOSITORY_ERROR],
  [{ version: ">=1.0.0, <2.0.0" }, REPOSITORY_ERROR],
  [{ version: "", chartName: "oci://r.example/web:1.0.0" }, REGISTRY_ERROR],
])("a deployed release with the spec %j does not need its repository", async (spec, error) => {
  const repositoryError = expect.stringMatching(/^Get .*connection refused$/);
  expect(await filterChart(spec, [DEPLOYED], error)).toMatchObject({ error: "", repositoryError });
});

test.each([
  { version: "1.0.1" },
  { version: "^2.0.0" },
  { values: "a: y\nb: [1]\n" },
  { values: "" },
  { version: "", chartName: "oci://r.example/web:2.0.0" },
  { version: "", chartName: "oci://r.example/web@sha256:0a" },
  { chartName: "/upgrade-paused-by-corium/depot/web" },
])("the pending change %j keeps the error", async (spec) => {
  expect((await filterChart(spec))?.error).toBe(REPOSITORY_ERROR);
});

test("keeps the error if Helm's last attempt did not finish, or if it has no record", async () => {
  const interrupted = [DEPLOYED, { ...DEPLOYED, status: "pending-upgrade" }];
  expect((await filterChart({}, interrupted))?.error).toBe(REPOSITORY_ERROR);
  expect((await filterChart({}, []))?.error).toBe(REPOSITORY_ERROR);
});

test("keeps an error that is not about the repository", async () => {
  expect((await filterChart({}, [DEPLOYED], "no matches for kind"))?.error).toBe("no matches for kind");
});

test("reads Helm's record again only when the Chart changes", async () => {
  const fake = fakeHost();
  const requests = fakeHelmRecords(fake, [DEPLOYED]);
  const filter = createRepositoryErrorFilter(fake);
  await filter(chartsWith({}));
  await filter(chartsWith({}));
  expect(requests).toHaveLength(1);
  expect((await filter(chartsWith({ values: "a: y" }))).get("web")?.error).toBe(REPOSITORY_ERROR);
});

test.each([
  ["1.0.0", "released"],
  ["2.0.0", "pending"],
] as const)("while the Chart has 1.0.0 and no repository, an apply of %s is %s", async (version, is) => {
  const charts = [{ name: "web", namespace: "apps", version, values: VALUES }];
  const configured = parseConfiguredCharts({ spec: { extensions: { helm: { charts } } } }).get("web");
  expect(evaluateChartProgress(undefined, await filterChart({}), configured)).toEqual({ is });
});
