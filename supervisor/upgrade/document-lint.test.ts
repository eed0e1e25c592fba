import { expect, setDefaultTimeout, test } from "bun:test";
import { buildMinimalJsonSchema } from "../../config/json-schema.ts";
import { getValueAtPath } from "../../config/path.ts";
import { readExampleDocuments } from "../../test/support/examples.ts";
import { findDocumentErrorsUnderSchema } from "./document-lint.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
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

/** Returns the current document schema with one field replaced or removed. */
function schemaWith(path: readonly string[], field: object | undefined) {
  const schema = structuredClone(buildMinimalJsonSchema());
  const schemaPath = path.flatMap((key) => (key === "[]" ? ["items"] : ["properties", key]));
  const parent = getValueAtPath(schema, schemaPath.slice(0, -1)) as Record<string, unknown>;
  if (field === undefined) delete parent[schemaPath.at(-1) ?? ""];
  else parent[schemaPath.at(-1) ?? ""] = field;
  return schema;
}

test("every example is valid under this release's schema as a bundle carries it", () => {
  const schema = JSON.parse(JSON.stringify(buildMinimalJsonSchema())) as Record<string, unknown>;
  expect(readExampleDocuments().flatMap(({ text }) => findDocumentErrorsUnderSchema(text, schema))).toEqual([]);
});

test.each([
  [["node", "name"], undefined, "node.name (line 3): unknown field in that release"],
  [["disks", "[]", "mountPoint"], { type: "string", maxLength: 3 }, "disks[0].mountPoint (line 9): too big"],
  [["role"], { type: "string", enum: ["single", "controller"] }, "role (line 1): invalid option"],
  [["join", "token"], { type: "string", pattern: "^H4sI" }, "join.token (line 5): invalid string"],
  [["join", "token"], { type: "number" }, "join.token (line 5): invalid input"],
])("reports field %j and its line, but not its value, under schema %j", (path, field, expectedMessage) => {
  const refusals = findDocumentErrorsUnderSchema(DOCUMENT, schemaWith(path, field));
  expect(refusals).toEqual([expect.stringContaining(expectedMessage)]);
  expect(refusals.join()).not.toContain(SECRET);
});

test("reports a newly required field", () => {
  const schema = { type: "object", properties: { site: { type: "string" } }, required: ["site"] };
  expect(findDocumentErrorsUnderSchema(DOCUMENT, schema)).toEqual([expect.stringMatching(/^site\b.*expected string/)]);
});

test("reports nothing for a schema with keywords that this release cannot handle", () => {
  expect(
    findDocumentErrorsUnderSchema(DOCUMENT, { type: "object", properties: { node: { $ref: "elsewhere.json" } } }),
  ).toEqual([]);
});
