import * as z from "zod";
import { clusterFileOutlineSchema } from "./cluster/schema.ts";
import { getValueAtPath } from "./path.ts";
import { documentSchema } from "./schema/root.ts";
import { type FieldMeta, getFieldMeta, type DocumentFieldSchemaMeta } from "./schema/meta.ts";

type JsonSchema = Record<string, unknown>;

const DOCUMENT = { $ref: "#/$defs/document" };
const CLUSTER_FILE = { $ref: "#/$defs/clusterFile" };

/** The condition holds if none of the keys is present. It avoids `properties`, which editors offer as completions. */
const ifAnyKey = (keys: readonly string[], present: JsonSchema, absent: JsonSchema): JsonSchema => ({
  if: { patternProperties: { [`^(${keys.join("|")})$`]: false } },
  // oxlint-disable-next-line unicorn/no-thenable -- the keyword of JSON Schema
  then: absent,
  else: present,
});

/**
 * Builds the JSON Schema (2020-12) for a document, standalone or inside a cloud-config, and for a cluster file. It
 * covers keys, types and ranges. Only `corium validate` checks cross-field rules and the syntax of names and addresses.
 */
export function buildDocumentJsonSchema(): Readonly<JsonSchema> {
  const { $schema, ...document } = convertSchema(documentSchema);
  const clusterKeys = Object.keys(clusterFileOutlineSchema.shape);
  // An editor completes only from the alternative that fits best, which for an empty file is the document.
  const eitherKind = {
    anyOf: [DOCUMENT, CLUSTER_FILE],
    properties: Object.fromEntries(clusterKeys.map((key) => [key, { $ref: `${CLUSTER_FILE.$ref}/properties/${key}` }])),
  };
  return {
    $schema,
    title: "Corium document",
    description:
      "The configuration of one node, either standalone or under the corium key of a cloud-config, or a cluster file.",
    type: "object",
    // An editor sees unfinished files, so any top-level key tells the kind.
    ...ifAnyKey(
      ["corium"],
      { properties: { corium: DOCUMENT } },
      ifAnyKey(
        ["machines"],
        CLUSTER_FILE,
        ifAnyKey(Object.keys(documentSchema.shape), DOCUMENT, ifAnyKey(clusterKeys, CLUSTER_FILE, eitherKind)),
      ),
    ),
    $defs: { document, clusterFile: buildClusterFileJsonSchema(), block: buildBlockJsonSchema(document) },
  };
}

const convertSchema = (schema: z.ZodType): JsonSchema =>
  z.toJSONSchema(schema, {
    target: "draft-2020-12",
    io: "input",
    override: ({ jsonSchema, zodSchema }) => {
      describeRule(jsonSchema);
      if (zodSchema instanceof z.ZodPrefault) delete jsonSchema.default;
      if (zodSchema instanceof z.ZodObject) allowNulls(jsonSchema, zodSchema);
    },
  });

const getProperties = (schema: unknown, ...path: readonly string[]): Record<string, JsonSchema> =>
  getValueAtPath(schema, [...path, "properties"]) as Record<string, JsonSchema>;

function buildClusterFileJsonSchema(): JsonSchema {
  const { $schema: _, ...file } = convertSchema(clusterFileOutlineSchema);
  for (const fields of [getProperties(file), getProperties(file, "properties", "machines", "items")]) {
    for (const name of ["all", "controllers", "workers", "document"].filter((key) => key in fields)) {
      const { description, examples } = fields[name] ?? {};
      fields[name] = { description, examples, anyOf: [{ $ref: "#/$defs/block" }, { type: "null" }] };
    }
  }
  return { ...file, patternProperties: { "^x-": true } };
}

/** A block is part of a document, so a field that a document requires may come from another block. */
function buildBlockJsonSchema(document: JsonSchema): JsonSchema {
  const block = JSON.parse(JSON.stringify(document), (key, value: unknown) =>
    key === "required" && Array.isArray(value) ? undefined : value,
  ) as JsonSchema;
  const ha = getProperties(block, "properties", "ha");
  ha["unicastPeers"] = {
    anyOf: [ha["unicastPeers"], { const: "auto", description: "The other controllers' addresses." }],
  };
  return block;
}

/**
 * Builds the JSON Schema for a standalone document without descriptions, examples and defaults, for inclusion in an
 * upgrade bundle.
 */
export function buildMinimalJsonSchema(): Readonly<Record<string, unknown>> {
  return z.toJSONSchema(documentSchema, {
    target: "draft-2020-12",
    io: "input",
    override: ({ jsonSchema }) => {
      for (const keyword of [...CUSTOM_KEYWORDS, "description", "examples", "default"]) delete jsonSchema[keyword];
    },
  });
}

/** Corium's own metadata keywords are stripped, because a strict JSON Schema validator refuses unknown keywords. */
const CUSTOM_KEYWORDS = Object.keys({
  class: 0,
  entry: 0,
  isRemovable: 0,
  isSet: 0,
  assumed: 0,
  normal: 0,
  hidden: 0,
  isYaml11: 0,
  refusesNull: 0,
  acceptsNull: 0,
  rule: 0,
} satisfies Record<keyof DocumentFieldSchemaMeta, 0>);

/**
 * Appends a field's validation rule to its description, because JSON Schema has no keyword for it and editors show the
 * description.
 */
function describeRule(schema: Record<string, unknown>): void {
  const { rule, description } = schema as FieldMeta;
  if (description !== undefined) schema["description"] = description + (rule === undefined ? "" : ` Rule: ${rule}.`);
  for (const keyword of CUSTOM_KEYWORDS) delete schema[keyword];
}

/** Allows `null` for optional fields, except those that refuse a key without a value. Required fields are unchanged. */
function allowNulls(schema: Record<string, unknown>, { shape }: z.ZodObject): void {
  const { properties = {}, required = [] } = schema as {
    readonly properties?: Readonly<Record<string, Record<string, unknown>>>;
    readonly required?: readonly string[];
  };
  for (const [name, field] of Object.entries(properties)) {
    const meta = shape[name] === undefined ? undefined : getFieldMeta(shape[name]);
    const isRefused = meta?.refusesNull === true && meta.acceptsNull !== true;
    if (!required.includes(name) && !isRefused) allowNull(field);
    // In a map of strings, such as labels, individual values may be null too.
    const values = field["additionalProperties"] as Record<string, unknown> | undefined;
    if (field["propertyNames"] !== undefined && values?.["type"] === "string") allowNull(values);
  }
}

function allowNull(field: Record<string, unknown>): void {
  const { type, anyOf } = field;
  if (Array.isArray(field["enum"])) field["enum"] = [...(field["enum"] as unknown[]), null];
  if (typeof type === "string") field["type"] = [type, "null"];
  else if (Array.isArray(anyOf)) field["anyOf"] = [...(anyOf as unknown[]), { type: "null" }];
}
