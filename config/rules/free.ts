import { yamlErrorMessages } from "../messages/decode.ts";
import { invalidValueMessages } from "../messages/values.ts";
import type { DocumentFieldPath } from "../path.ts";
import type { ValidationRuleContext } from "./rule.ts";

/**
 * Checks a free-form map that is passed through unchanged. Integers above 2^53 are refused, because JavaScript and the
 * JSON handling in Helm and Kubernetes would alter their last digits. A `<<` that is left here was not a valid merge
 * key, and is refused because the values that it was meant to merge would be lost.
 */
export function checkFreeFormMap(context: ValidationRuleContext, path: DocumentFieldPath, value: unknown): void {
  if (typeof value === "number" && Number.isInteger(value) && !Number.isSafeInteger(value)) {
    context.report(path, invalidValueMessages.inexact());
  }
  if (typeof value === "number" && !Number.isFinite(value)) context.report(path, invalidValueMessages.notFinite());
  if (typeof value !== "object" || value === null) return;
  for (const [key, item] of Object.entries(value)) {
    const at = [...path, Array.isArray(value) ? Number(key) : key];
    if (key === "<<") context.report(at, yamlErrorMessages.unknownKey(key, undefined, [], undefined));
    else checkFreeFormMap(context, at, item);
  }
}
