import { expect, test } from "bun:test";
import * as z from "zod";
import { documentSchema } from "./root.ts";
import { DOCUMENT_FIELDS, buildFieldTable, findDocumentFieldPatterns, SECRET_FIELD_PATTERNS } from "./table.ts";
import { findFieldSchema } from "./walk.ts";
import { isSecretFieldPath } from "../path.ts";

const tableOf = (field: z.ZodType) => buildFieldTable(z.strictObject({ node: z.strictObject({ field }) }));
const named = z.array(z.strictObject({ name: z.string().meta({ class: "immutable" }) }));

test("throws and names a field that has no change class", () => {
  for (const field of [z.string().optional(), z.record(z.string(), z.string()).default({}), named]) {
    expect(() => tableOf(field)).toThrow("node.field has no class");
  }
});

test("a nested field inherits its parent's class, except in a list that is compared by name", () => {
  expect(tableOf(named.meta({ class: "safe" })).get("node.field[].name")?.class).toBe("safe");
  expect(tableOf(named.meta({ entry: "safe" })).get("node.field[].name")?.class).toBe("immutable");
});

test("every secret source belongs to a hidden field whose value messages never show", () => {
  const sources = findDocumentFieldPatterns(
    ({ pattern, shape }) => shape.kind === "map" && ("authFile" in shape.fields || pattern.endsWith(".passwordFrom")),
  );
  const secret = sources.filter((pattern) => pattern !== "api.operatorCAFrom");
  expect(secret).toEqual(SECRET_FIELD_PATTERNS.map((pattern) => `${pattern}From`));
  expect(SECRET_FIELD_PATTERNS.filter((pattern) => !isSecretFieldPath(pattern.split(".")))).toEqual([]);
});

test("finds each field by its pattern, and nothing for other patterns", () => {
  expect(
    DOCUMENT_FIELDS.filter(({ pattern, schema }) => findFieldSchema(documentSchema, pattern) !== schema).map(
      ({ pattern }) => pattern,
    ),
  ).toEqual([]);
  const others = ["", "ha.", "ha[].authPass", "wireguard[]", "wireguard.name", "node.labels.x", "__proto__", "role x"];
  expect(others.filter((pattern) => findFieldSchema(documentSchema, pattern) !== undefined)).toEqual([]);
});
