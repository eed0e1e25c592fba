/** Checks the output of `corium schema` with an independent validator. */
import { describe, expect, test } from "bun:test";
import { Ajv2020 } from "ajv/dist/2020.js";
import { parse } from "yaml";
import { explainAllFields } from "../config/explain.ts";
import { buildDocumentJsonSchema } from "../config/json-schema.ts";
import { documentSchema } from "../config/schema/root.ts";
import { testSeed } from "./support/seed.ts";
import { generateValidDocument } from "./fuzz/grammar.ts";
import { readExampleDocuments } from "./support/examples.ts";
import { readCaseTable } from "./support/cases.ts";

interface Case {
  readonly name: string;
  readonly document: string;
  readonly valid: boolean;
}
const cases = readCaseTable<Case>("config");
const schema = buildDocumentJsonSchema();
/** In strict mode, an unknown or ineffective JSON Schema keyword is an error. */
const ajv = new Ajv2020({ strict: true, allErrors: true, allowUnionTypes: true });
const validate = ajv.compile(schema);
const errorsOf = (document: unknown): readonly string[] =>
  validate(document) ? [] : (validate.errors ?? []).map(({ instancePath, message }) => `${instancePath} ${message}`);

interface Node {
  readonly description?: string;
  readonly default?: unknown;
  readonly examples?: readonly unknown[];
  readonly properties?: Readonly<Record<string, Node>>;
  readonly items?: Node;
  readonly anyOf?: readonly Node[];
}

/** Returns the schema of a field pattern such as `wireguard[].peers[].endpoint`. */
function nodeAt(pattern: string): Node | undefined {
  let current: Node | undefined = (schema["$defs"] as { readonly document: Node }).document;
  for (const part of pattern.replaceAll("[]", ".[]").split(".")) {
    const choices: readonly (Node | undefined)[] = [current, ...(current?.anyOf ?? [])];
    current = choices.map((choice) => (part === "[]" ? choice?.items : choice?.properties?.[part])).find(Boolean);
  }
  return current;
}

describe("the JSON Schema", () => {
  test("is valid 2020-12", () => {
    expect(schema["$schema"]).toBe("https://json-schema.org/draft/2020-12/schema");
    expect(ajv.validateSchema(schema)).toBe(true);
  });

  test("describes every field, with examples that it accepts itself, and its default", () => {
    const problems = explainAllFields().flatMap((field) => {
      const node = nodeAt(field.pattern);
      if (node === undefined) return [`${field.pattern}: not there`];
      const accepts = ajv.compile(node);
      const refused = (node.examples ?? []).filter((example) => !accepts(example));
      return [
        ...(node.description?.startsWith(field.description) === true ? [] : [`${field.pattern}: ${node.description}`]),
        ...(field.rule === undefined || node.description?.includes(field.rule) === true
          ? []
          : [`${field.pattern}: rule`]),
        ...((node.examples ?? []).length > 0 ? [] : [`${field.pattern}: no example`]),
        ...refused.map((example) => `${field.pattern}: ${JSON.stringify(example)}`),
        ...(JSON.stringify(node.default) === JSON.stringify(field.default) ? [] : [`${field.pattern}: default`]),
      ];
    });
    expect(problems).toEqual([]);
  });

  test.each(readExampleDocuments().map(({ name, text }) => [name, text] as const))(
    "accepts docs/examples/%s",
    (_, text) => {
      expect(errorsOf(parse(text))).toEqual([]);
    },
  );

  test.each([
    ["an unknown role", { role: "boss" }],
    ["an unknown key", { role: "single", raids: [] }],
    ["an unknown key below corium:", { corium: { role: "single", raids: [] } }],
    [
      "an unknown key of a list",
      { role: "single", disks: [{ name: "a", device: "/dev/disk/by-id/a", mount: "/srv/a" }] },
    ],
    ["a map for a list", { role: "single", wireguard: { name: "wg0" } }],
    ["a number for text", { role: "single", kubernetes: { version: 1.36 } }],
    ["text for a number", { role: "single", backup: { enabled: true, keep: "7" } }],
    ["text for a boolean", { role: "single", backup: { enabled: "yes" } }],
    ["a number out of its range", { role: "controller", ha: { virtualRouterID: 256 } }],
    ["a fraction for an integer", { role: "single", backup: { keep: 1.5 } }],
    ["an unknown RAID level", { role: "single", raid: [{ name: "a", level: 4, devices: [] }] }],
    ["an entry without a required field", { role: "single", raid: [{ name: "a", level: 1 }] }],
    ["a selector of an unknown field", { role: "single", install: { disk: { size: "500GB" } } }],
    ["corium: that is a list", { corium: [] }],
    ["a list", []],
  ])("refuses %s", (_, document) => expect(errorsOf(document)).not.toEqual([]));

  test.each([
    ["a name with capitals", { role: "single", cluster: { name: "Harbour" } }],
    ["a name that is too long", { role: "single", node: { name: "a".repeat(64) } }],
    ["a plain http address of a secret", { role: "worker", join: { tokenFrom: { url: "http://a.example" } } }],
    ["an address without its prefix", { role: "controller", ha: { virtualIP: "192.0.2.1" } }],
    ["an invalid key", { role: "single", wireguard: [{ name: "wg0", address: "10.9.0.1/24", privateKey: "a" }] }],
    [
      "a mount point over the system",
      { role: "single", disks: [{ name: "a", device: "/dev/sda", mountPoint: "/etc" }] },
    ],
    ["a device that is no path", { role: "single", install: { disk: "sda" } }],
    ["a size without its unit", { role: "single", install: { disk: { minSize: "500" } } }],
    ["an incomplete version", { role: "single", kubernetes: { version: "v1.36.4" } }],
    ["a small MTU", { role: "single", wireguard: [{ name: "wg0", address: "10.9.0.1/24", mtu: 100 }] }],
    ["null for what is required", { role: "single", install: { disk: null } }],
    ["null in a list", { role: "single", cluster: { subjectAltNames: [null] } }],
  ])("refuses %s", (_, document) => expect(errorsOf(document)).not.toEqual([]));

  test("accepts null, which means absent", () => {
    const allNull = Object.fromEntries(Object.keys(documentSchema.shape).map((name) => [name, null]));
    expect(errorsOf(allNull)).toEqual([]);
    const labels = { a: null, b: "c" };
    expect(errorsOf({ role: "single", cluster: { name: null }, node: { labels }, storage: { type: null } })).toEqual(
      [],
    );
  });

  test("accepts 1,000 valid documents generated from the grammar", () => {
    let state = testSeed(11);
    const draw = (max: number): number => (state = (state * 48_271) % 2_147_483_647) % (max + 1);
    for (let count = 0; count < 1000; count++) {
      const { tree } = generateValidDocument(draw);
      expect(errorsOf(JSON.parse(JSON.stringify(tree)))).toEqual([]);
    }
  }, 120_000);

  test("refuses none of the valid cases", () => {
    const refused = cases
      .filter(({ valid }) => valid)
      .flatMap(({ name, document }) => errorsOf(parse(document, { merge: true })).map((error) => `${name}: ${error}`));
    expect(refused).toEqual([]);
  });

  test.each(["all", "controllers", "workers", "mesh", "hub"])("takes a file with only %s for a cluster file", (key) => {
    const errors = errorsOf({ [key]: {} }).join();
    expect(errors).toContain("required property 'machines'");
    expect(errors).not.toContain("additional properties");
    expect(errorsOf({ role: "single", [key]: {} }).join()).not.toContain("machines");
  });

  test("offers a cluster file's keys in a file that has no known key yet", () => {
    expect(schema).toHaveProperty("then.then.then.then.properties.all.$ref", "#/$defs/clusterFile/properties/all");
    expect(errorsOf({ alll: {} })).not.toEqual([]);
  });

  test("leaves what is beside corium: to cloud-init", () => {
    expect(errorsOf({ corium: { role: "single" }, users: [{ name: "ops" }], network: { version: 2 } })).toEqual([]);
  });
});
