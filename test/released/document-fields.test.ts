import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { explainAllFields } from "../../config/explain.ts";

const RELEASED = readFileSync(`${import.meta.dir}/testdata/document-fields.txt`, "utf8")
  .trimEnd()
  .split("\n");

test("every document field of 0.1.0 still exists, and `explain` dates no other field to that release", () => {
  const since = explainAllFields().flatMap((field) => (field.since === "0.1" ? field.pattern : []));
  expect(since.toSorted()).toEqual(RELEASED.toSorted());
});
