/** Finds keys that are present but have no value, as an unset template variable leaves them. */
import type * as z from "zod";
import type { DocumentFieldPath } from "../path.ts";
import { getFieldMeta, type EmptyValuePolicy } from "./meta.ts";
import { getChildSchema, selectUnionBranch, getSchemaShape } from "./walk.ts";

export interface KeyWithoutValue {
  readonly path: DocumentFieldPath;
  /** The name to use in messages. A user-chosen key could contain a secret, so it appears only in the path. */
  readonly name: string;
  readonly is: EmptyValuePolicy;
  readonly acceptsNull: boolean;
}

export function findKeysWithoutValue(
  schema: z.core.$ZodType,
  value: unknown,
  path: DocumentFieldPath = [],
): readonly KeyWithoutValue[] {
  if (typeof value !== "object" || value === null) return [];
  const shape = selectUnionBranch(getSchemaShape(schema), value);
  if (Array.isArray(value))
    return shape.kind === "list"
      ? value.flatMap((item, at) => findKeysWithoutValue(shape.item, item, [...path, at]))
      : [];
  // In a free-form map, null is a value: it makes Helm and k0s drop a default.
  if (shape.kind !== "map" && (shape.kind !== "record" || shape.isFree)) return [];
  return Object.entries(value).flatMap(([key, item]): readonly KeyWithoutValue[] => {
    const field = getChildSchema(shape, key);
    if (field === undefined) return [];
    if (item !== null) return findKeysWithoutValue(field, item, [...path, key]);
    const { valueless: is = "told", acceptsNull = false } = getFieldMeta(field);
    return [{ path: [...path, key], name: shape.kind === "map" ? key : "this key", is, acceptsNull }];
  });
}
