import { expect, test } from "bun:test";
import * as z from "zod";
import { documentSchema } from "./root.ts";
import { FIELDS, fieldTable, patternsWhere, SECRET_PATTERNS } from "./table.ts";
import { fieldAt } from "./walk.ts";
import { NOT_IN_RELEASE } from "../../provision/storage/plan.ts";
import { isSecretPath } from "../path.ts";

const tableOf = (field: z.ZodType) => fieldTable(z.strictObject({ node: z.strictObject({ field }) }));
const named = z.array(z.strictObject({ name: z.string().meta({ class: "immutable" }) }));

test("a field without a class, whose changes nobody would see, is refused by its name", () => {
  for (const field of [z.string().optional(), z.record(z.string(), z.string()).default({}), named]) {
    expect(() => tableOf(field)).toThrow("node.field has no class");
  }
});

test("a part of a field has the class of the whole; in a list compared by names it has its own", () => {
  expect(tableOf(named.meta({ class: "safe" })).get("node.field[].name")?.class).toBe("safe");
  expect(tableOf(named.meta({ entry: "safe" })).get("node.field[].name")?.class).toBe("immutable");
});

test("no source is left unfetched: each stands beside a hidden field, whose value no message shows", () => {
  const sources = patternsWhere(
    ({ pattern, shape }) => shape.kind === "map" && ("authFile" in shape.fields || pattern.endsWith(".passwordFrom")),
  );
  const secret = sources.filter((pattern) => pattern !== "api.operatorCAFrom");
  expect(secret).toEqual(SECRET_PATTERNS.map((pattern) => `${pattern}From`));
  expect(SECRET_PATTERNS.filter((pattern) => !isSecretPath(pattern.split(".")))).toEqual([]);
});

test("a node refuses the very lists that the schema says are not carried out yet", () => {
  expect(patternsWhere(({ notYet, shape }) => notYet !== undefined && shape.kind === "list")).toEqual(NOT_IN_RELEASE);
});

test("each field is found by its pattern, and nothing by another", () => {
  expect(
    FIELDS.filter(({ pattern, schema }) => fieldAt(documentSchema, pattern) !== schema).map(({ pattern }) => pattern),
  ).toEqual([]);
  const others = ["", "ha.", "ha[].authPass", "wireguard[]", "wireguard.name", "node.labels.x", "__proto__", "role x"];
  expect(others.filter((pattern) => fieldAt(documentSchema, pattern) !== undefined)).toEqual([]);
});
