/** The schema as a flat table, for whoever asks about a field by its pattern (`wireguard[].peers[].endpoint`). */
import type * as z from "zod";
import { type FieldClass, type FieldMeta, metaOf } from "./meta.ts";
import { documentSchema } from "./root.ts";
import { type SchemaField, schemaFields } from "./walk.ts";

export type Field = SchemaField & FieldMeta;

/** A part of a field has that field's class. Throws for a field without one: its changes would go unseen. */
export function fieldTable(root: z.core.$ZodType): ReadonlyMap<string, Field> {
  const table = new Map<string, Field>();
  for (const field of schemaFields(root)) {
    const meta = metaOf(field.schema);
    const fieldClass = table.get(field.pattern.replace(/(?:\[\])?\.\w+$/, ""))?.class ?? meta.class;
    if (fieldClass === undefined && meta.entry === undefined && field.shape.kind !== "map") {
      throw new Error(`${field.pattern} has no class: give it one in its .meta({ class })`);
    }
    // In this order: the meta of a text has a `pattern` too, that of JSON Schema.
    table.set(field.pattern, { ...meta, ...field, class: fieldClass });
  }
  return table;
}

const TABLE = fieldTable(documentSchema);

export const FIELDS: readonly Field[] = [...TABLE.values()];

/** Undefined for a block, and for a list that is compared by names. */
export const classOf = (pattern: string): FieldClass | undefined => TABLE.get(pattern)?.class;

export const patternsWhere = (holds: (field: Field) => boolean): readonly string[] =>
  FIELDS.filter(holds).map(({ pattern }) => pattern);

/** The fields whose value is a secret; entries of lists stand for all of them. */
export const SECRET_PATTERNS = patternsWhere(({ hidden }) => hidden === "always");
