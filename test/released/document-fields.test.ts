import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { explainAllFields } from "../../config/explain.ts";

const RELEASED = readFileSync(`${import.meta.dir}/testdata/document-fields.txt`, "utf8")
  .trimEnd()
  .split("\n");

test("the fields that `explain` marks as available since 0.1 are exactly the document fields of 0.1.0", () => {
  const since = explainAllFields().flatMap((field) => (field.since === "0.1" ? field.pattern : []));
  expect(since.toSorted()).toEqual(RELEASED.toSorted());
});
