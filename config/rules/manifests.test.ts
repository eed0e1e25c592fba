import { describe, expect, test } from "bun:test";
import { testRuleCases } from "../../test/support/rule-cases.ts";
import { NOW_MS_FOR_APPLIED_DOCUMENT, parseDocument } from "../load.ts";

const object = "{apiVersion: v1, kind: Namespace}";
const configMap = (namespace = ""): string =>
  `{apiVersion: v1, kind: ConfigMap, metadata: {name: c, namespace: "${namespace}"}}`;
const stack = (name: string, ...files: readonly (readonly [string, string])[]): string =>
  `  - name: ${name}\n    files: [${files.map(([file, content]) => `{name: ${file}, content: ${JSON.stringify(content)}}`).join(", ")}]\n`;
const single = "role: single\nmanifests:\n";

describe("manifests", () =>
  testRuleCases([
    [
      "accepts empty YAML documents between objects",
      `${single}${stack("a", ["a.yaml", `${object}\n---\n---\n${object}\n`])}`,
    ],
    [
      "refuses a file with only empty documents",
      `${single}${stack("a", ["a.yaml", "---\n# nothing\n"])}`,
      "value manifests[0].files[0].content",
    ],
    [
      "refuses an object without a kind",
      `${single}${stack("a", ["a.yaml", "apiVersion: v1\n"])}`,
      "value manifests[0].files[0].content",
    ],
    ["refuses invalid YAML", `${single}${stack("a", ["a.yaml", "a: [\n"])}`, "value manifests[0].files[0].content"],
    ["refuses a stack without files", `${single}${stack("a")}`, "value manifests[0].files"],
    [
      "refuses duplicate file names",
      `${single}${stack("a", ["a.yaml", object], ["a.yaml", object])}`,
      "conflict manifests[0].files[1].name",
    ],
    [
      "refuses duplicate stack names",
      `${single}${stack("a", ["a.yaml", object])}${stack("a", ["a.yaml", object])}`,
      "conflict manifests[1].name",
    ],
    [
      "refuses a stack name that k0s reserves",
      `${single}${stack("coredns", ["a.yaml", object])}`,
      "value manifests[0].name",
    ],
    [
      "refuses a .yml file, which k0s would not read",
      `${single}${stack("a", ["a.yml", object])}`,
      "value manifests[0].files[0].name",
    ],
    [
      "refuses a namespaced object without a namespace, even inside a List",
      `${single}${stack("a", ["a.yaml", `${object}\n---\n${configMap()}\n---\n{apiVersion: v1, kind: List, items: [${configMap()}, ${configMap("x")}]}`])}`,
      "value manifests[0].files[0].content",
      "value manifests[0].files[0].content",
    ],
    [
      "accepts an object with a namespace, and a custom resource without one",
      `${single}${stack("a", ["a.yaml", `${configMap("x")}\n---\n{apiVersion: example.org/v1, kind: ConfigMap, metadata: {name: c}}`])}`,
    ],
    [
      "refuses manifests on a worker",
      `role: worker\njoin: {tokenFrom: {file: /t}}\nmanifests:\n${stack("a", ["a.yaml", object])}`,
      "role manifests",
    ],
  ]));

const missingNamespace = `${single}${stack("a", ["a.yaml", `${object}\n---\n# a comment\n{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}}\n`])}`;

test("names the object that has no namespace, its line and the fix", () => {
  const [finding] = parseDocument(missingNamespace, { nowMs: 0 }).findings;
  expect(finding?.message).toStartWith('manifest line 4: Deployment "web" has no metadata.namespace');
  expect(finding?.hint).toContain("metadata.namespace");
});

test("accepts a missing namespace in a document that the node already runs", () => {
  const { findings, document } = parseDocument(missingNamespace, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
  expect(findings).toEqual([]);
  expect(document?.manifests).toHaveLength(1);
});

test("refuses the stack name etcd, but only warns in a document that a node runs", () => {
  const text = `${single}${stack("etcd", ["a.yaml", configMap("a")])}`;
  const finding = { code: "shared-stack", path: "manifests[0].name" };
  expect(parseDocument(text, { nowMs: 0 }).findings).toMatchObject([{ ...finding, severity: "error" }]);
  const running = parseDocument(text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT });
  expect(running).toMatchObject({ document: { role: "single" }, findings: [{ ...finding, severity: "warning" }] });
});
