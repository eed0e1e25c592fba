import { describe, expect, test } from "bun:test";
import { formatFinding } from "../../lib/core/finding.ts";
import { parseDocument } from "../load.ts";
import { createTestCa } from "../../test/qemu/harness/http.ts";
import { testRuleCases } from "../../test/support/rule-cases.ts";

const addon = (...fields: string[]): string => `  - {${fields.join(", ")}}\n`;
const repository = "repository: {name: r, url: 'https://r.example'}";

describe("addons", () =>
  testRuleCases([
    ["accepts a chart from an OCI registry", `role: single\naddons:\n${addon("name: a", "chart: oci://r.example/a")}`],
    ...["oci://r.example:5000/a/b", "oci://[2001:db8::1]:5000/a", "oci://r/a:v1.0.0", "oci://10.0.0.1/a_b.c"].map(
      (chart) => [`${chart} is a chart`, `role: single\naddons:\n${addon("name: a", `chart: '${chart}'`)}`] as const,
    ),
    ...[
      "oci://u:SECRET@h/x",
      "oci://u@h/x",
      "oci://u:SECRET@h",
      "oci://u:SE/CRET@h/x",
      "oci://x//y",
      "oci://x/../y",
      "oci://x/y?a=b",
      "oci://x/y#a",
      "oci://x/",
      "oci://x",
      "r/..",
    ].map(
      (chart) =>
        [
          `${chart} is refused`,
          `role: single\naddons:\n${addon("name: a", `chart: '${chart}'`)}`,
          "value addons[0].chart",
        ] as const,
    ),
    [
      "accepts a repository that a later add-on declares",
      `role: single\naddons:\n${addon("name: a", "chart: r/a")}${addon("name: b", "chart: r/b", repository)}`,
    ],
    [
      "refuses an undeclared repository",
      `role: single\naddons:\n${addon("name: a", "chart: r/a")}`,
      "reference addons[0].chart",
    ],
    [
      "does not report a repository as undeclared while its declaration is invalid",
      `role: single\naddons:\n${addon("name: a", "chart: r/a", "repository: {name: r, url: x}")}`,
      "value addons[0].repository.url",
    ],
    [
      "refuses one repository name with two URLs",
      `role: single\naddons:\n${addon("name: a", "chart: r/a", repository)}${addon("name: b", "chart: r/b", "repository: {name: r, url: 'https://q.example'}")}`,
      "conflict addons[1].repository.url",
    ],
    [
      "refuses duplicate names",
      `role: single\naddons:\n${addon("name: a", "chart: oci://r.example/a")}${addon("name: a", "chart: oci://r.example/b")}`,
      "conflict addons[1].name",
    ],
    ...["123", "1e3", "0x10", "on", "n", "null", "1.5", "0b1"].map(
      (name) =>
        [
          `an add-on called ${name} is refused, because k0s would not read it as a string`,
          `role: single\naddons:\n${addon(`name: '${name}'`, "chart: oci://r.example/a")}`,
          "value addons[0].name",
        ] as const,
    ),
    [
      "refuses a namespace that k0s would read as true, and accepts names with digits",
      `role: single\naddons:\n${addon("name: a", "chart: oci://r.example/a", "namespace: 'yes'")}${addon("name: 3d", "chart: oci://r.example/a", "namespace: apps-1")}`,
      "value addons[0].namespace",
    ],
    [
      "refuses add-ons on a worker",
      `role: worker\njoin: {tokenFrom: {file: /t}}\naddons:\n${addon("name: a", "chart: oci://r.example/a")}`,
      "role addons",
    ],
    ["an empty list is fine on a worker", "role: worker\njoin: {tokenFrom: {file: /t}}\naddons: []\n"],
    [
      "warns about a quoted boolean in values, which a chart treats as true",
      `role: single\naddons:\n${addon("name: a", "chart: oci://r.example/a", "values: {on: 'false', podLabels: {on: 'true'}}")}`,
      "ambiguous-text addons[0].values.on",
    ],
    [
      "refuses a number in values that would lose precision",
      `role: single\naddons:\n${addon("name: a", "chart: oci://r.example/a", "values: {id: 12345678901234567890}")}`,
      "value addons[0].values.id",
    ],
    [
      "refuses values that are not a map",
      `role: single\naddons:\n${addon("name: a", "chart: oci://r.example/a", "values: [a]")}`,
      "type addons[0].values",
    ],
  ]));

test("does not print a password that is part of a chart URL", () => {
  for (const chart of ["oci://u:SECRET@h", "oci://u:SECRET@h/x", "oci://u:SEC/SECRET@h/x", "https://u:SECRET@h/x"]) {
    const text = `role: single\naddons: [{name: a, chart: "${chart}"}]\nnode: {name: "${chart}"}\n`;
    const shown = parseDocument(text, { nowMs: 0 }).findings.map(formatFinding);
    expect(shown.length).toBe(2);
    expect(shown.join()).not.toContain("SECRET");
  }
});

describe("chart files, timeouts and logins", () => {
  const one = (...fields: string[]): string => `role: single\naddons:\n${addon("name: a", ...fields)}`;
  const sha256 = `sha256: ${"ab".repeat(32)}`;
  const login = (url: string, more = ", password: hunter2"): string =>
    `repository: {name: r, url: '${url}', user: me${more}}`;
  testRuleCases([
    ["accepts a pinned chart file", one("chart: ../a.tgz", "version: 1.0.0", sha256, "timeout: 1h30m")],
    ["a chart file needs a checksum", one("chart: ./a.tgz", "version: 1.0.0"), "missing addons[0].sha256"],
    ["a chart file needs a version", one("chart: ./a.tgz", sha256), "missing addons[0].version"],
    ["a checksum needs a chart file", one("chart: oci://r/a", sha256), "conflict addons[0].sha256"],
    ...["a.tgz", "charts/a.tgz", "/a.tgz", "./a"].map(
      (path) => [`${path} is no chart file`, one(`chart: ${path}`), "value addons[0].chart"] as const,
    ),
    ...["0s", "7h", "soon"].map(
      (text) =>
        [`${text} is no timeout`, one("chart: oci://r/a", `timeout: ${text}`), "value addons[0].timeout"] as const,
    ),
    ["accepts a login to a registry", one("chart: oci://r:5000/a", login("oci://r:5000"))],
    ["a registry has no path", one("chart: oci://r/a", login("oci://r/a")), "value addons[0].repository.url"],
    ["a registry has no index", one("chart: r/a", login("oci://r")), "conflict addons[0].chart"],
    ["a login needs TLS", one("chart: r/a", login("http://r")), "conflict addons[0].repository.url"],
    ["a user needs a password", one("chart: r/a", login("https://r", "")), "missing addons[0].repository.password"],
    [
      "a repository has one login",
      one("chart: r/a", login("https://r")) + addon("name: b", "chart: r/b", login("https://r")),
      "conflict addons[1].repository.user",
    ],
  ]);
});

test.each([
  ["oci://r.example", "oci://r.example/b", 0],
  ["oci://other.example", "oci://other.example/b", 0],
  ["https://r.example", "shop/b", 0],
  ["oci://other.example", "oci://r.example/b", 1],
  ["oci://r.example:443", "oci://r.example/b", 1],
  ["https://r.example", "oci://r.example/b", 1],
])("a login for %s, with charts from r.example and %s, gets %d warnings", (url, chart, count) => {
  const repository = { name: "shop", url, user: "u", password: "p" };
  const addons = [
    { name: "a", chart: "oci://r.example/a", repository },
    { name: "b", chart },
  ];
  const { findings } = parseDocument(JSON.stringify({ role: "single", addons }), { nowMs: 0 });
  expect(findings).toMatchObject(count === 0 ? [] : [{ code: "no-effect", path: "addons[0].repository.url" }]);
});

describe("a chart's source", () => {
  const from = (...fields: string[]): string => `role: single\naddons:\n${addon("name: a", ...fields)}`;
  const login = "user: u, password: p";
  const chart = "chart: oci://r.example/a";
  const registry = (fields: string): string => `registries: [{host: r.example, ${fields}}]\n`;
  const ignored = "no-effect addons[0].chart";
  testRuleCases([
    ...["index.yaml", "a-1.0.0.tgz"].map(
      (file) =>
        [
          `warns about a repository URL that ends in ${file}`,
          from("chart: r/a", `repository: {name: r, url: 'https://r.example/${file}'}`),
          "unusable addons[0].repository.url",
        ] as const,
    ),
    ["warns about a login that only containerd has", from(chart) + registry(login), ignored],
    ["warns about a mirror that only containerd has", from(chart) + registry("mirrors: [https://m.example]"), ignored],
    [
      "accepts a login for both",
      from(chart, `repository: {name: r, url: oci://r.example, ${login}}`) + registry(login),
    ],
    [
      "accepts a login that k0s.patch gives to Helm",
      `${from(chart)}${registry(login)}k0s: {patch: {spec: {extensions: {helm: {repositories: [{name: r, url: oci://r.example, username: u, password: p}]}}}}}`,
    ],
    ["accepts a login for another host", from("chart: oci://s.example/a") + registry(login)],
  ]);

  test("warns about a CA that only containerd has", async () => {
    const ca = JSON.stringify((await createTestCa()).cert);
    const check = (more: string) => parseDocument(from(chart) + registry(`ca: ${ca}`) + more, { nowMs: Date.now() });
    expect(check("").findings).toMatchObject([{ hint: expect.stringContaining("trust.certificates") }]);
    expect(check(`trust: {certificates: [${ca}]}`).findings).toEqual([]);
  });
});
