import * as z from "zod";
import { describe } from "./explain.ts";
import { documentSchema } from "./schema/root.ts";
import { type FieldMeta, metaOf, type OwnMeta } from "./schema/meta.ts";

/**
 * JSON Schema 2020-12 of the document in both shapes. It knows keys, kinds and ranges; what fields say together and
 * the syntax of names and addresses is only in `corium validate`.
 */
export function documentJsonSchema(): Readonly<Record<string, unknown>> {
  const { $schema, ...document } = z.toJSONSchema(documentSchema, {
    target: "draft-2020-12",
    io: "input",
    override: ({ jsonSchema, zodSchema }) => {
      describeRule(jsonSchema);
      if (zodSchema instanceof z.ZodPrefault) delete jsonSchema.default;
      if (zodSchema instanceof z.ZodObject) allowNulls(jsonSchema, zodSchema);
    },
  });
  return {
    $schema,
    title: "Corium document",
    description: "One document describes one node: standalone, or under the key corium of a cloud-config.",
    type: "object",
    if: { properties: { corium: true }, required: ["corium"] },
    // oxlint-disable-next-line unicorn/no-thenable -- the keyword of JSON Schema
    then: { properties: { corium: { $ref: "#/$defs/document" } } },
    else: { $ref: "#/$defs/document" },
    $defs: { document },
  };
}

/** The standalone document's, without what only people read: an upgrade bundle carries it. */
export function bareDocumentSchema(): Readonly<Record<string, unknown>> {
  return z.toJSONSchema(documentSchema, {
    target: "draft-2020-12",
    io: "input",
    override: ({ jsonSchema }) => {
      for (const keyword of [...OWN_KEYWORDS, "description", "examples", "default"]) delete jsonSchema[keyword];
    },
  });
}

/** A validator in strict mode refuses keywords that it does not know. */
const OWN_KEYWORDS = Object.keys({
  class: 0,
  entry: 0,
  isRemovable: 0,
  isSet: 0,
  assumed: 0,
  normal: 0,
  hidden: 0,
  isYaml11: 0,
  valueless: 0,
  rule: 0,
  since: 0,
  notYet: 0,
} satisfies Record<keyof OwnMeta, 0>);

/** JSON Schema has no keyword for the rule of a field, and editors show the description. */
function describeRule(schema: Record<string, unknown>): void {
  const { rule, description } = schema as FieldMeta;
  if (description !== undefined)
    schema["description"] = describe(schema) + (rule === undefined ? "" : ` Rule: ${rule}.`);
  for (const keyword of OWN_KEYWORDS) delete schema[keyword];
}

/** Allows `null` for optional fields, unless they refuse a key without a value. What is required stays so. */
function allowNulls(schema: Record<string, unknown>, { shape }: z.ZodObject): void {
  const { properties = {}, required = [] } = schema as {
    readonly properties?: Readonly<Record<string, Record<string, unknown>>>;
    readonly required?: readonly string[];
  };
  for (const [name, field] of Object.entries(properties)) {
    const isRefused = shape[name] !== undefined && metaOf(shape[name]).valueless === "refused";
    if (!required.includes(name) && !isRefused) allowNull(field);
    // Labels are a map of text, whose entries may be absent too.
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
