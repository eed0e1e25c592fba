import { crossFieldValidationMessages } from "../messages/rules.ts";
import { getValueAtPath, type DocumentFieldPath } from "../path.ts";
import { getFieldMeta } from "../schema/meta.ts";
import { documentSchema } from "../schema/root.ts";
import { getSchemaShape } from "../schema/walk.ts";
import type { ValidationRuleContext } from "./rule.ts";

const isOff = (value: unknown): boolean =>
  value === undefined || value === false || value === "none" || (Array.isArray(value) && value.length === 0);

/**
 * Refuses fields that this release does not implement. No such field is inside a list, so lists are not searched.
 */
export function checkUnimplementedFields(
  context: ValidationRuleContext,
  shape = getSchemaShape(documentSchema),
  parentPath: DocumentFieldPath = [],
): void {
  if (shape.kind !== "map") return;
  for (const [key, field] of Object.entries(shape.fields)) {
    const path = [...parentPath, key];
    if (isOff(getValueAtPath(context.draft, path))) continue;
    const { notYet } = getFieldMeta(field);
    if (notYet !== undefined) context.report(path, crossFieldValidationMessages.notYet(notYet));
    checkUnimplementedFields(context, getSchemaShape(field), path);
  }
}
