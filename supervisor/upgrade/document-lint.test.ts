import { expect, setDefaultTimeout, test } from "bun:test";
import { bareDocumentSchema } from "../../config/json-schema.ts";
import { getAt } from "../../config/path.ts";
import { readExamples } from "../../test/support/examples.ts";
import { documentRefusals } from "./document-lint.ts";

/** For what hangs; no measure of a loaded machine, which is many times slower. */
setDefaultTimeout(120_000);

const SECRET = "hunter2-hunter2";
const DOCUMENT = `role: worker
node:
  name: n1
join:
  token: ${SECRET}
disks:
  - name: data
    device: {serial: A1}
    mountPoint: /srv/data
`;

/** Today's, with another schema for one field, or without it. */
function schemaWith(path: readonly string[], field: object | undefined) {
  const schema = structuredClone(bareDocumentSchema());
  const way = path.flatMap((key) => (key === "[]" ? ["items"] : ["properties", key]));
  const parent = getAt(schema, way.slice(0, -1)) as Record<string, unknown>;
  if (field === undefined) delete parent[way.at(-1) ?? ""];
  else parent[way.at(-1) ?? ""] = field;
  return schema;
}

test("every example passes under its own release's schema, as a bundle carries it", () => {
  const schema = JSON.parse(JSON.stringify(bareDocumentSchema())) as Record<string, unknown>;
  expect(readExamples().flatMap(({ text }) => documentRefusals(text, schema))).toEqual([]);
});

test.each([
  [["node", "name"], undefined, "node.name (line 3): it knows no such field"],
  [["disks", "[]", "mountPoint"], { type: "string", maxLength: 3 }, "disks[0].mountPoint (line 9): too big"],
  [["role"], { type: "string", enum: ["single", "controller"] }, "role (line 1): invalid option"],
  [["join", "token"], { type: "string", pattern: "^H4sI" }, "join.token (line 5): invalid string"],
  [["join", "token"], { type: "number" }, "join.token (line 5): invalid input"],
])("%j as %j: field and line are named, and no value", (path, field, words) => {
  const refusals = documentRefusals(DOCUMENT, schemaWith(path, field));
  expect(refusals).toEqual([expect.stringContaining(words)]);
  expect(refusals.join()).not.toContain(SECRET);
});

test("a field that is newly required is named", () => {
  const schema = { type: "object", properties: { site: { type: "string" } }, required: ["site"] };
  expect(documentRefusals(DOCUMENT, schema)).toEqual([expect.stringMatching(/^site\b.*expected string/)]);
});

test("a schema with words that this release does not know threw, and no upgrade led to it", () => {
  expect(documentRefusals(DOCUMENT, { type: "object", properties: { node: { $ref: "elsewhere.json" } } })).toEqual([]);
});
