import { crossFieldValidationMessages } from "../messages/rules.ts";
import { type DocumentFieldPath, getValueAtPath } from "../path.ts";
import { SECRET_FIELD_PATTERNS } from "../schema/table.ts";
import { findUnfilledSecret } from "../unfilled-secret.ts";
import type { ValidationRuleContext } from "./rule.ts";

/**
 * Warns about secrets that were not filled in or decrypted. This is not an error, because a node may already run with
 * the value. The storage planner refuses it for a new volume.
 */
export function checkUnfilledSecrets(context: ValidationRuleContext): void {
  const visit = (path: DocumentFieldPath, keys: readonly string[]): void => {
    const value = getValueAtPath(context.draft, path);
    const [key, ...rest] = keys;
    if (Array.isArray(value)) for (const index of value.keys()) visit([...path, index], keys);
    else if (key !== undefined) visit([...path, key], rest);
    else if (typeof value === "string") {
      const unfilled = findUnfilledSecret(value);
      if (unfilled !== undefined) context.report(path, crossFieldValidationMessages.unfilledSecret(unfilled));
    }
  };
  for (const pattern of SECRET_FIELD_PATTERNS) visit([], pattern.replaceAll("[]", "").split("."));
}
