/** Finds keys that are present but have no value, as an unset template variable leaves them. */
import type * as z from "zod";
import type { Path } from "../path.ts";
import { metaOf, type Valueless } from "./meta.ts";
import { child, pick, shapeOf } from "./walk.ts";

export interface ValuelessKey {
  readonly path: Path;
  /** The name to use in messages. A user-chosen key could contain a secret, so it appears only in the path. */
  readonly name: string;
  readonly is: Valueless;
}

export function findValueless(schema: z.core.$ZodType, value: unknown, path: Path = []): readonly ValuelessKey[] {
  if (typeof value !== "object" || value === null) return [];
  const shape = pick(shapeOf(schema), value);
  if (Array.isArray(value))
    return shape.kind === "list" ? value.flatMap((item, at) => findValueless(shape.item, item, [...path, at])) : [];
  if (shape.kind !== "map" && shape.kind !== "record") return [];
  return Object.entries(value).flatMap(([key, item]): readonly ValuelessKey[] => {
    const field = child(shape, key);
    if (field === undefined) return [];
    if (item !== null) return findValueless(field, item, [...path, key]);
    const is = metaOf(field).valueless;
    return is === undefined ? [] : [{ path: [...path, key], name: shape.kind === "map" ? key : "it", is }];
  });
}
