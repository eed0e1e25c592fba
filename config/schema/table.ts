/**
 * Flattens the document schema into a table for looking up a field by its pattern, such as
 * `wireguard[].peers[].endpoint`.
 */
import type * as z from "zod";
import { type FieldClass, type FieldMeta, getFieldMeta } from "./meta.ts";
import { documentSchema } from "./root.ts";
import { type SchemaField, listSchemaFields } from "./walk.ts";

export type DocumentField = SchemaField & FieldMeta;

/**
 * Builds the field table. A nested field inherits its parent's change class. Throws for a field without a class,
 * because changes to it would go undetected.
 */
export function buildFieldTable(root: z.core.$ZodType): ReadonlyMap<string, DocumentField> {
  const table = new Map<string, DocumentField>();
  for (const field of listSchemaFields(root)) {
    const meta = getFieldMeta(field.schema);
    const fieldClass = table.get(field.pattern.replace(/(?:\[\])?\.\w+$/, ""))?.class ?? meta.class;
    if (fieldClass === undefined && meta.entry === undefined && field.shape.kind !== "map") {
      throw new Error(`${field.pattern} has no class: give it one in its .meta({ class })`);
    }
    // The spread order matters: a string field's metadata also has a `pattern` (the JSON Schema one), which must be
    // overridden.
    table.set(field.pattern, { ...meta, ...field, class: fieldClass });
  }
  return table;
}

const TABLE = buildFieldTable(documentSchema);

export const DOCUMENT_FIELDS: readonly DocumentField[] = [...TABLE.values()];

/** Returns a field's change class, or undefined for a block or a list that is compared by name. */
export const getFieldChangeClass = (pattern: string): FieldClass | undefined => TABLE.get(pattern)?.class;

export const findDocumentFieldPatterns = (predicate: (field: DocumentField) => boolean): readonly string[] =>
  DOCUMENT_FIELDS.filter(predicate).map(({ pattern }) => pattern);

/** The path patterns of all fields that hold a secret. `[]` in a pattern stands for every entry of a list. */
export const SECRET_FIELD_PATTERNS = findDocumentFieldPatterns(({ hidden }) => hidden === "always");
