import * as z from "zod";
import type { Document } from "./document.ts";
import { getValueAtPath } from "./path.ts";
import { getFieldMeta } from "./schema/meta.ts";
import { type DocumentBeforeDefaults, documentSchema } from "./schema/root.ts";
import { selectUnionBranch, getSchemaShape } from "./schema/walk.ts";

/**
 * Fills a valid document with the defaults from the schema. Absent fields get no key, so that equivalent documents
 * compare equal. zod's own output is not used because it would reorder a selector and drop `__proto__` from a free-form
 * map.
 */
export function withDocumentDefaults(input: DocumentBeforeDefaults): Document {
  function fill(schema: z.core.$ZodType, written: unknown, depth: number): unknown {
    const meta = getFieldMeta(schema);
    const normalized = meta.normal === undefined ? written : meta.normal(written as never, input);
    const value = normalized ?? (schema instanceof z.ZodPrefault ? {} : meta.default);
    if (value === undefined) return undefined;
    const shape = selectUnionBranch(getSchemaShape(schema), value);
    if (shape.kind === "list") return (value as unknown[]).map((item) => fill(shape.item, item, depth + 1));
    if (shape.kind !== "map") return value;
    // Below the top-level blocks, keys keep the order they were written in, because messages quote entries and
    // selectors.
    const filled: Record<string, unknown> = depth > 1 ? { ...value } : {};
    for (const key in shape.fields) {
      const item = fill(shape.fields[key] as z.core.$ZodType, getValueAtPath(value, [key]), depth + 1);
      if (item !== undefined) filled[key] = item;
      else if (key in filled) delete filled[key];
    }
    return filled;
  }
  return fill(documentSchema, input, 0) as Document;
}
