import { expect, test } from "bun:test";
import { makeDocument } from "../test/support/document-fixture.ts";
import { renderK0s } from "./render.ts";

const said = (document: ReturnType<typeof makeDocument>): readonly string[] =>
  renderK0s({ document, addresses: {} }).findings.map(({ code, path }) => `${code} ${path}`);

const addon = { name: "a", chart: "oci://r.example.com/a", namespace: "default" };
const of = (version?: string) =>
  said(makeDocument({ addons: [version === undefined ? addon : { ...addon, version }] }));

test("an add-on without its exact version was upgraded at each start of k0s, and nobody was told", () => {
  for (const version of ["1.2.3", "v1.16.2", "0.0.1-rc.1", "1.2.3+a.b"])
    expect([version, of(version)]).toEqual([version, []]);
  for (const version of [undefined, "1.10", "1", ">=1.2", "*", "~1.2.3", "1.x", "1e3", "latest"]) {
    expect([version, of(version)]).toEqual([version, ["chart-version addons[0].version"]]);
  }
});

test("a chart in k0s.patch whose version k0s reads as a number stops every add-on: said, with the cure", () => {
  const patched = (chart: object) => {
    const charts = [{ name: "b", chartname: "r/b", namespace: "default", ...chart }];
    return makeDocument({ k0s: { patch: { spec: { extensions: { helm: { charts } } } } } });
  };
  const at = "k0s.patch.spec.extensions.helm.charts[0]";
  for (const version of ["1.10", "1", "1_0", ">=1.2", "*", "1.2.3: x"]) {
    expect([version, said(patched({ version }))]).toEqual([version, [`chart-not-text ${at}.version`]]);
  }
  const { findings } = renderK0s({ document: patched({ version: "1.10" }), addresses: {} });
  expect(findings[0]?.hint).toContain(`'"1.10"'`);
  expect(said(patched({ version: '"1.10"' }))).toEqual([`chart-version ${at}.version`]);
  expect(said(patched({ version: "~" }))).toEqual([`chart-version ${at}.version`]);
  expect(said(patched({ version: "1.10.0" }))).toEqual([]);
  expect(said(patched({ version: "1.10.0", name: "on", namespace: "0x1" }))).toEqual([
    `chart-not-text ${at}.name`,
    `chart-not-text ${at}.namespace`,
  ]);
});

const withHelm = (helm: object) => makeDocument({ k0s: { patch: { spec: { extensions: { helm } } } } });
const CHART = { name: "b", chartname: "r/b", namespace: "default", version: "1.2.3" };
const HELM = "k0s.patch.spec.extensions.helm";

test("a repository's password of digits stopped every add-on without a warning, as did its other fields", () => {
  const repository = (more: object) =>
    withHelm({ charts: [CHART], repositories: [{ name: "r", url: "https://r.example.com", ...more }] });
  for (const key of ["username", "password", "caFile", "certFile", "keyfile"]) {
    for (const value of ["817263", "@817263", "*817263", "817263: x"]) {
      const { findings } = renderK0s({ document: repository({ [key]: value }), addresses: {} });
      expect(findings).toMatchObject([{ code: "chart-not-text", path: `${HELM}.repositories[0].${key}` }]);
      expect(JSON.stringify(findings)).not.toContain("817263");
    }
    for (const value of ['"817263"', "p@ss:word", ""]) expect(said(repository({ [key]: value }))).toEqual([]);
  }
  expect(said(withHelm({ charts: [{ ...CHART, chartname: "oci://r.example.com/b:" }] }))).toEqual([
    `chart-not-text ${HELM}.charts[0].chartname`,
  ]);
});

test("a colon at the end of a repository's address stopped every add-on: the add-on that declares it is named", () => {
  const pinned = { ...addon, version: "1.2.3" };
  const second = { ...pinned, name: "b", chart: "r/b", repository: { name: "r", url: "https://r.example.com:" } };
  expect(said(makeDocument({ addons: [pinned, second] }))).toEqual(["chart-not-text addons[1].repository.url"]);
});

test("a version in single inner quotes, which k0s reads as text, was said to stop every add-on", () => {
  expect(said(withHelm({ charts: [{ ...CHART, version: "'1.10.0'" }] }))).toEqual([]);
});
