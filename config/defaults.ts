import * as z from "zod";
import type { Document } from "./document.ts";
import { getAt } from "./path.ts";
import { metaOf } from "./schema/meta.ts";
import { type DocumentInput, documentSchema } from "./schema/root.ts";
import { pick, shapeOf } from "./schema/walk.ts";

/**
 * A valid document with everything spelled out, as its fields say. What is absent has no key, so that equal documents are
 * equal. zod's own output would reorder a selector and drop `__proto__` from a free map.
 */
export function applyDefaults(input: DocumentInput): Document {
  function fill(schema: z.core.$ZodType, written: unknown, depth: number): unknown {
    const meta = metaOf(schema);
    const given = meta.normal === undefined ? written : meta.normal(written as never, input);
    const value = given ?? (schema instanceof z.ZodPrefault ? {} : meta.default);
    if (value === undefined) return undefined;
    const shape = pick(shapeOf(schema), value);
    if (shape.kind === "list") return (value as unknown[]).map((item) => fill(shape.item, item, depth + 1));
    if (shape.kind !== "map") return value;
    const filled = Object.entries(shape.fields).map(
      ([key, field]) => [key, fill(field, getAt(value, [key]), depth + 1)] as const,
    );
    // Below the top blocks keys keep their written order: messages quote entries and selectors.
    const ordered = { ...(depth > 1 ? value : {}), ...Object.fromEntries(filled) };
    return Object.fromEntries(Object.entries(ordered).filter(([, item]) => item !== undefined));
  }
  return fill(documentSchema, input, 0) as Document;
}
