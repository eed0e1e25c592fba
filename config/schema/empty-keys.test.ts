import { expect, test } from "bun:test";
import { stringify } from "yaml";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../load.ts";
import { findKeysWithoutValue } from "./empty-keys.ts";
import { documentSchema } from "./root.ts";
import { listSchemaFields } from "./walk.ts";

/** Builds the smallest value in which the field with this pattern, such as `links[].mtu`, is null. */
const withNullAt = (pattern: string): object =>
  pattern
    .split(".")
    .reduceRight<unknown>(
      (inner, step) => (step.endsWith("[]") ? { [step.slice(0, -2)]: [inner] } : { [step]: inner }),
      null,
    ) as object;

const findingsOf = (text: string, nowMs = 0): readonly string[] =>
  parseDocument(text, { nowMs }).findings.map(({ code, path }) => `${code} ${path}`);

test("every field of the schema is reported when it has no value", () => {
  const patterns = listSchemaFields(documentSchema).map(({ pattern }) => pattern);
  expect(patterns.length).toBeGreaterThan(150);
  expect(patterns.filter((pattern) => findKeysWithoutValue(documentSchema, withNullAt(pattern)).length !== 1)).toEqual(
    [],
  );
  const silent = patterns.filter((pattern) => {
    const path = pattern.replaceAll("[]", "[0]");
    const text = stringify({ role: "single", ...withNullAt(pattern) }, { nullStr: "" });
    const { findings } = parseDocument(text, { nowMs: 0 });
    // The small documents lack other fields, and an error about the enclosing block replaces the warning.
    return !findings.some((finding) =>
      finding.severity === "error"
        ? finding.path !== "" && (path.startsWith(finding.path) || finding.path.startsWith(path))
        : finding.code === "no-value" && finding.path === path,
    );
  });
  expect(silent).toEqual([]);
});

test("an empty schedule is refused, except in a document that the node already runs", () => {
  const text = "role: single\nupgrades:\n  automatic: apply\n  schedule:\n  source: {url: 'https://r.example'}\n";
  expect(findingsOf(text)).toEqual(["no-value upgrades.schedule"]);
  expect(findingsOf(text, NOW_MS_FOR_APPLIED_DOCUMENT)).toEqual([]);
});

test.each([
  "kubernetes.encryptSecrets",
  "kubernetes.audit",
  "kubernetes.podSecurity",
  "node.kubelet.seccompDefault",
  "node.kubelet.podPidsLimit",
])("an empty %s is an error, because ignoring it would turn the protection off", (path) => {
  expect(findingsOf(stringify({ role: "single", ...withNullAt(path) }, { nullStr: "" }))).toEqual([`missing ${path}`]);
});

test.each(["dns: {servers: [null]}", "addons:\n  -\n"])("the empty list entry in %p has a hint", (text) => {
  const [finding] = parseDocument(`role: single\n${text}`, { nowMs: 0 }).findings;
  expect(finding).toMatchObject({ code: "type", hint: expect.stringContaining("give the entry a value") });
});

test("a required field without a value is only an error", () => {
  expect(findingsOf("role: single\naddons:\n  - name: a\n    chart:\n")).toEqual(["missing addons[0].chart"]);
});

test("null is an ordinary value in add-on values", () => {
  expect(
    findingsOf("role: single\naddons: [{name: a, chart: 'oci://r.example/a', version: '1.0.0', values: {a: null}}]\n"),
  ).toEqual([]);
});
