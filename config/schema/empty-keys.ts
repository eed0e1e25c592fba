/** Finds keys that are present but have no value, as an unset template variable leaves them. */
import * as z from "zod";
import type { ValidationProblem } from "../messages/codes.ts";
import { yamlErrorMessages } from "../messages/decode.ts";
import { type DocumentFieldPath, getValueAtPath } from "../path.ts";
import { getFieldMeta } from "./meta.ts";
import { getChildSchema, selectUnionBranch, getSchemaShape } from "./walk.ts";

export interface KeyWithoutValue {
  readonly path: DocumentFieldPath;
  /** The name to use in messages. A user-chosen key could contain a secret, so it appears only in the path. */
  readonly name: string;
  readonly field: z.core.$ZodType;
}

/**
 * Returns the problem of a key that is null. A blank one has probably lost its value, unless it stands for a collection
 * without entries. An explicit `null` is how generated files leave a field out.
 */
export function findEmptyKeyProblem(
  { name, field }: Omit<KeyWithoutValue, "path">,
  { isBlank, losesNothing = false }: { readonly isBlank: boolean; readonly losesNothing?: boolean },
): ValidationProblem | undefined {
  const { refusesNull, acceptsNull } = getFieldMeta(field);
  if (acceptsNull === true && !isBlank) return undefined;
  if (refusesNull === true) return yamlErrorMessages.valueless(name, "refused");
  const { kind } = getSchemaShape(field);
  const isIgnored = !isBlank || losesNothing || acceptsNull === true || kind === "list" || kind === "record";
  if (!isIgnored && kind === "map" && z.safeParse(field, {}).success) return yamlErrorMessages.valuelessBlock(name);
  return yamlErrorMessages.valueless(name, isIgnored ? "ignored" : "lost");
}

/** Returns true if the key's value comes from its counterpart, as that of `token` does from `tokenFrom`. */
export function hasCounterpart(root: unknown, path: DocumentFieldPath): boolean {
  const key = String(path.at(-1));
  const other = key.endsWith("From") ? key.slice(0, -"From".length) : `${key}From`;
  return (getValueAtPath(root, [...path.slice(0, -1), other]) ?? null) !== null;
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
    return [{ path: [...path, key], name: shape.kind === "map" ? key : "this key", field }];
  });
}
