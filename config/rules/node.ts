import { invalidValueMessages } from "../messages/values.ts";
import { crossFieldValidationMessages } from "../messages/rules.ts";
import { isForbiddenNodeLabel, isKubernetesQualifiedName } from "../names.ts";
import { definedEntriesWithIndex, type ValidationRuleContext } from "./rule.ts";

/** Matches values that are strings in YAML 1.2, but booleans, dates or numbers in YAML 1.1, which cloud-init uses. */
const AMBIGUOUS = /^(?:y|n|yes|no|on|off|\d{4}-\d\d?-\d\d?|\d[\d_]*_[\d_]*|0b[01_]+|0o?[0-7]+)$/i;

export function checkNodeLabels(context: ValidationRuleContext): void {
  for (const [key, value] of Object.entries(context.draft.node?.labels ?? {})) {
    const path = ["node", "labels", key];
    if (!isKubernetesQualifiedName(key)) context.report(path, invalidValueMessages.labelKey(key));
    else if (isForbiddenNodeLabel(key)) context.report(path, invalidValueMessages.kubeletLabel(key));
    if (value !== undefined && AMBIGUOUS.test(value) && context.isPlain(path)) {
      context.report(path, invalidValueMessages.ambiguous(value));
    }
  }
}

export function checkNodeTaints(context: ValidationRuleContext): void {
  const seen = new Set<string>();
  for (const [index, { key, value, effect }] of definedEntriesWithIndex(context.draft.node?.taints)) {
    const path = ["node", "taints", index, "value"];
    if (value !== undefined && AMBIGUOUS.test(value) && context.isPlain(path)) {
      context.report(path, invalidValueMessages.ambiguous(value));
    }
    if (key === undefined || effect === undefined) continue;
    const id = `${key}:${effect}`;
    if (seen.has(id))
      context.report(["node", "taints", index], crossFieldValidationMessages.duplicateTaint(key, effect));
    seen.add(id);
  }
}
