import { expect, test } from "bun:test";
import committed from "../../../k0s/cluster-config.schema.json" with { type: "json" };
import { describeSchemaChanges, generateClusterConfigSchema, listSchemaFields } from "./schema.ts";
import { SCHEMA_RULES } from "./schema-rules.ts";

const object = (properties: object, more: object = {}) => ({ type: "object", properties, ...more });
const text = { type: "string", description: "Some text." };

test("the committed schema has every rule; if it does not, run ./dev k0s add with the default version", () => {
  const fields = listSchemaFields(committed);
  for (const [path, rule] of Object.entries(SCHEMA_RULES)) {
    const field = fields.get(path);
    expect({ [path]: field }).toEqual({ [path]: { ...field, ...rule } });
  }
});

test("converts a CRD's keywords, and a new field inherits what k0s does with unknown keys", () => {
  const added = object({
    names: { type: "array", items: text, "x-kubernetes-list-type": "set" },
    port: { type: "integer", format: "int32", minimum: 1 },
    timeout: { type: "string", "x-kubernetes-int-or-string": true },
    image: object({ image: text, version: text }, { required: ["image", "version"] }),
  });
  const crd = object({ spec: object({ added, api: object({ added, address: text }) }), status: object({}) });
  const fields = listSchemaFields(generateClusterConfigSchema(crd, "v1.40.0+k0s.0"));
  expect(fields.get("spec.added")).toMatchObject({ additionalProperties: false, "x-k0s-rejects-unknown": true });
  expect(fields.get("spec.api.added")).toMatchObject({ additionalProperties: false, "x-k0s-rejects-unknown": false });
  expect(fields.get("spec.added.names")).toEqual({ type: "array", items: { type: "string" }, uniqueItems: true });
  expect(fields.get("spec.added.port")).toEqual({ type: "integer", minimum: 1 });
  expect(fields.get("spec.added.timeout")).toEqual({ type: ["string", "integer"] });
  expect(fields.get("spec.added.image")?.["required"]).toBeUndefined();
  expect(fields.get("spec.api.address")).toEqual({ $ref: "#/$defs/ip", not: { enum: ["0.0.0.0", "::"] } });
  expect(fields.has("status")).toBe(false);
});

test("translates a pattern of Go, or refuses it", () => {
  const convert = (pattern: string) =>
    listSchemaFields(generateClusterConfigSchema(object({ id: { pattern } }), "v1.40.0+k0s.0")).get("id");
  expect(convert("^[[:xdigit:]]+$")).toEqual({ pattern: "^[0-9A-Fa-f]+$" });
  expect(() => convert("^[[:alpha:]]+$")).toThrow("id: the pattern ^[[:alpha:]]+$ is invalid in JavaScript");
});

test("names only the topmost field that was added or removed", () => {
  const list = { type: "array", items: object({ name: text }) };
  const [before, after] = [
    object({ spec: object({ a: list, b: text }) }),
    object({ spec: object({ b: text, c: list }) }),
  ];
  expect(describeSchemaChanges(before, after)).toEqual(["new field: spec.c", "removed field: spec.a"]);
});
