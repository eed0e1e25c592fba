import { expect, test } from "bun:test";
import * as z from "zod";
import { documentSchema } from "./root.ts";
import { FIELDS, fieldTable, patternsWhere, SECRET_PATTERNS } from "./table.ts";
import { fieldAt } from "./walk.ts";
import { NOT_IN_RELEASE } from "../../provision/storage/plan.ts";
import { isSecretPath } from "../path.ts";

const tableOf = (field: z.ZodType) => fieldTable(z.strictObject({ node: z.strictObject({ field }) }));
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
  const sources = patternsWhere(
    ({ pattern, shape }) => shape.kind === "map" && ("authFile" in shape.fields || pattern.endsWith(".passwordFrom")),
  );
  const secret = sources.filter((pattern) => pattern !== "api.operatorCAFrom");
  expect(secret).toEqual(SECRET_PATTERNS.map((pattern) => `${pattern}From`));
  expect(SECRET_PATTERNS.filter((pattern) => !isSecretPath(pattern.split(".")))).toEqual([]);
});

test("a node refuses exactly the lists that the schema marks as not implemented", () => {
  expect(patternsWhere(({ notYet, shape }) => notYet !== undefined && shape.kind === "list")).toEqual(NOT_IN_RELEASE);
});

test("finds each field by its pattern, and nothing for other patterns", () => {
  expect(
    FIELDS.filter(({ pattern, schema }) => fieldAt(documentSchema, pattern) !== schema).map(({ pattern }) => pattern),
  ).toEqual([]);
  const others = ["", "ha.", "ha[].authPass", "wireguard[]", "wireguard.name", "node.labels.x", "__proto__", "role x"];
  expect(others.filter((pattern) => fieldAt(documentSchema, pattern) !== undefined)).toEqual([]);
});
