import { expect, test } from "bun:test";
import * as z from "zod";
import { fieldTable } from "./table.ts";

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
