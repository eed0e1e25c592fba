import { expect, test } from "bun:test";
import { makeDocument } from "../test/support/document-fixture.ts";
import { renderK0sConfig } from "./render.ts";

const listFindings = (document: ReturnType<typeof makeDocument>): readonly string[] =>
  renderK0sConfig({ document, addresses: {} }).findings.map(({ code, path }) => `${code} ${path}`);

const addon = { name: "a", chart: "oci://r.example.com/a", namespace: "default" };
const findingsForVersion = (version?: string) =>
  listFindings(makeDocument({ addons: [version === undefined ? addon : { ...addon, version }] }));

test("reports an add-on without an exact version, which k0s upgrades at every start", () => {
  for (const version of ["1.2.3", "v1.16.2", "0.0.1-rc.1", "1.2.3+a.b"])
    expect([version, findingsForVersion(version)]).toEqual([version, []]);
  for (const version of [undefined, "1.10", "1", ">=1.2", "*", "~1.2.3", "1.x", "1e3", "latest"]) {
    expect([version, findingsForVersion(version)]).toEqual([version, ["chart-version addons[0].version"]]);
  }
});

const BY_DIGEST = `oci://r.example/a@sha256:${"a".repeat(64)}`;

test.each([
  ["r/a", "latest", 'helm refuses "latest"'],
  ["r/a", "^1.2", "newest matching version"],
  ["r/a", "x", "newest matching version"],
  ["oci://r.example:5000/a:latest", undefined, 'helm refuses "latest"'],
  ["oci://r.example/a:1.2.3", "1.2.4", "differs from the chart's tag 1.2.3"],
  ["oci://r.example/a:1.2.3", undefined, "to the same chart again"],
  ["oci://r.example/a", "^1.2", "never install or upgrade this add-on: it fails to look up a chart's versions"],
  [BY_DIGEST, "1.2.3", "fails to look up a chart's digest"],
])("says what Helm does with %s at version %p", (chart, version, message) => {
  const document = makeDocument({ addons: [{ ...addon, chart, ...(version && { version }) }] });
  const { findings } = renderK0sConfig({ document, addresses: {} });
  expect(findings).toMatchObject([{ path: "addons[0].version", message: expect.stringContaining(message) }]);
});

test("accepts a tag that equals the version, and a digest in a declared registry", () => {
  const tagged = { ...addon, chart: "oci://r.example:5000/a:1.2.3", version: "1.2.3" };
  const pinned = { ...tagged, name: "b", chart: BY_DIGEST, repository: { name: "r", url: "oci://r.example" } };
  expect(listFindings(makeDocument({ addons: [tagged, pinned] }))).toEqual([]);
});

test("warns with a hint about a patched chart version that k0s would not read as a string", () => {
  const patched = (chart: object) => {
    const charts = [{ name: "b", chartname: "r/b", namespace: "default", ...chart }];
    return makeDocument({ k0s: { patch: { spec: { extensions: { helm: { charts } } } } } });
  };
  const at = "k0s.patch.spec.extensions.helm.charts[0]";
  for (const version of ["1.10", "1", "1_0", ">=1.2", "*", "1.2.3: x"]) {
    expect([version, listFindings(patched({ version }))]).toEqual([version, [`chart-not-text ${at}.version`]]);
  }
  const { findings } = renderK0sConfig({ document: patched({ version: "1.10" }), addresses: {} });
  expect(findings[0]?.hint).toContain(`'"1.10"'`);
  expect(listFindings(patched({ version: '"1.10"' }))).toEqual([`chart-version ${at}.version`]);
  expect(listFindings(patched({ version: "~" }))).toEqual([`chart-version ${at}.version`]);
  expect(listFindings(patched({ version: "1.10.0" }))).toEqual([]);
  expect(listFindings(patched({ version: "1.10.0", name: "on", namespace: "0x1" }))).toEqual([
    `chart-not-text ${at}.name`,
    `chart-not-text ${at}.namespace`,
  ]);
});

const withHelm = (helm: object) => makeDocument({ k0s: { patch: { spec: { extensions: { helm } } } } });
const CHART = { name: "b", chartname: "r/b", namespace: "default", version: "1.2.3" };
const HELM = "k0s.patch.spec.extensions.helm";

test("warns about repository fields that k0s would not read as strings, without quoting them", () => {
  const repository = (more: object) =>
    withHelm({ charts: [CHART], repositories: [{ name: "r", url: "https://r.example.com", ...more }] });
  for (const key of ["username", "password", "caFile", "certFile", "keyfile"]) {
    for (const value of ["817263", "@817263", "*817263", "817263: x"]) {
      const { findings } = renderK0sConfig({ document: repository({ [key]: value }), addresses: {} });
      expect(findings).toMatchObject([{ code: "chart-not-text", path: `${HELM}.repositories[0].${key}` }]);
      expect(JSON.stringify(findings)).not.toContain("817263");
    }
    for (const value of ['"817263"', "p@ss:word", ""]) expect(listFindings(repository({ [key]: value }))).toEqual([]);
  }
  expect(listFindings(withHelm({ charts: [{ ...CHART, chartname: "oci://r.example.com/b:" }] }))).toEqual([
    `chart-not-text ${HELM}.charts[0].chartname`,
  ]);
});

test("warns about a repository URL that ends in a colon, at the add-on that declares it", () => {
  const pinned = { ...addon, version: "1.2.3" };
  const second = { ...pinned, name: "b", chart: "r/b", repository: { name: "r", url: "https://r.example.com:" } };
  expect(listFindings(makeDocument({ addons: [pinned, second] }))).toEqual(["chart-not-text addons[1].repository.url"]);
});

test("accepts a version in inner single quotes, which k0s reads as a string", () => {
  expect(listFindings(withHelm({ charts: [{ ...CHART, version: "'1.10.0'" }] }))).toEqual([]);
});
