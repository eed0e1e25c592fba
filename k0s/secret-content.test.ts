import { expect, test } from "bun:test";
import { parse } from "yaml";
import { parseDocument } from "../config/load.ts";
import { getValueAtPath } from "../config/path.ts";
import { Secret } from "../lib/core/secret.ts";
import { sha256Of } from "../lib/core/sha256.ts";
import { parseChartStates } from "./charts/parse.ts";
import { formatManifestRejection } from "./manifests/refusals.ts";
import { parseManifestObjects } from "./objects/batch.ts";
import { renderK0sConfig } from "./render.ts";
import { extractSecretContent, fillSecretContent, normalizeSecretContent } from "./secret-content.ts";

const FIELD = "addons[shop].valuesFrom";

function fill(values: object, secret: string): { readonly config: string; readonly chartValues: string } {
  const addon = { name: "shop", chart: "oci://r.example/shop", values, valuesFrom: { file: "/etc/corium/secrets/v" } };
  const { document } = parseDocument(JSON.stringify({ role: "single", addons: [addon] }), { nowMs: 0 });
  const [file] = document === undefined ? [] : renderK0sConfig({ document, addresses: {} }).files;
  const filled = file && fillSecretContent(file, new Map([[FIELD, new Secret(FIELD, secret)]]));
  if (filled?.ok !== true) throw new Error("failed to render k0s.yaml");
  const config = filled.value.content;
  return {
    config,
    chartValues: String(getValueAtPath(parse(config), ["spec", "extensions", "helm", "charts", 0, "values"])),
  };
}

test.each([
  [{}, "a: b", { a: "b" }],
  [
    { db: { host: "pg", login: "x" }, l: [1, 2] },
    "db: { login: $& }\nl: [3]",
    { db: { host: "pg", login: "$&" }, l: [3] },
  ],
  [{ a: "one\n\ntwo\n", b: 1 }, "b: null\nkey: |\n  x\n\n  y\n", { a: "one\n\ntwo\n", b: null, key: "x\n\ny\n" }],
  [{ a: "\u2028 \n" }, 'b: "\\t\\u2028\\"no"', { a: "\u2028 \n", b: '\t\u2028"no' }],
])("merges secret values over %j, and reads them back", (values, secret, merged) => {
  const { config, chartValues } = fill(values, secret);
  expect(parse(chartValues)).toEqual(merged);
  expect(extractSecretContent(FIELD, config)).toBe(normalizeSecretContent(FIELD, secret));
});

function readChartError(values: string, triedValues: string, error: string): string | undefined {
  const status = { error, valuesHash: sha256Of(`shop${triedValues}`) };
  const items = [{ metadata: { name: "k0s-addon-chart-shop" }, spec: { releaseName: "shop", values }, status }];
  return parseChartStates(JSON.stringify({ items }))?.get("shop")?.error;
}

test("Helm's error shows ordinary values, but no secret one, whatever its key", () => {
  const { chartValues } = fill({ host: "postgres" }, "login: walrus");
  expect(readChartError(chartValues, chartValues, `postgres refused walrus (${btoa("walrus")})`)).toBe(
    "postgres refused <secret:file> (<secret:file>)",
  );
});

test("Helm's error about earlier secret values is not shown", () => {
  expect(readChartError(fill({}, "a: otter").chartValues, fill({}, "a: walrus").chartValues, "bad walrus")).toBe("");
});

test("a rejection quotes no value of a secret manifest, whatever its kind", () => {
  const text = "{ apiVersion: v1, kind: ConfigMap, metadata: { name: database }, data: { dsn: 'pg://walrus' } }";
  const wanted = parseManifestObjects(text).map((object) => ({ ...object, isSecret: true }));
  const rejection = { stack: "s", atMs: 0, isLast: true, reasons: ['"database": Invalid value: "pg://walrus"'] };
  expect(formatManifestRejection(rejection, wanted)).toEndWith('"database": Invalid value: "<secret:file>"');
});
