import { ruleSays } from "../messages/rules.ts";
import { getAt, type Path } from "../path.ts";
import { metaOf } from "../schema/meta.ts";
import { documentSchema } from "../schema/root.ts";
import { shapeOf } from "../schema/walk.ts";
import type { RuleContext } from "./rule.ts";

const isOff = (value: unknown): boolean =>
  value === undefined || value === false || value === "none" || (Array.isArray(value) && value.length === 0);

/**
 * Warns about fields that this release does not implement. No such field is inside a list, so lists are not searched.
 */
export function checkNotYet(context: RuleContext, shape = shapeOf(documentSchema), parentPath: Path = []): void {
  if (shape.kind !== "map") return;
  for (const [key, field] of Object.entries(shape.fields)) {
    const path = [...parentPath, key];
    if (isOff(getAt(context.draft, path))) continue;
    const { notYet } = metaOf(field);
    if (notYet !== undefined) context.report(path, ruleSays.notYet(notYet));
    checkNotYet(context, shapeOf(field), path);
  }
}
