import { SECRET_KEY_NAME_PATTERN } from "../../lib/core/secret.ts";
import { maskManifestSecrets } from "../kubernetes/manifest-secrets.ts";
import { asWarningIf, type ValidationProblem } from "../messages/codes.ts";
import { foreignFormHints, foreignFormMessages, type Unfilled } from "../messages/foreign-forms.ts";
import type { DocumentFieldPath } from "../path.ts";
import { SECRET_FIELD_PATTERNS } from "../schema/table.ts";
import { findEncryption, findUnfilledSecret, findVariable, UNFILLED_VARIABLE } from "../secrets/unfilled-secret.ts";
import type { ValidationRuleContext } from "./rule.ts";

const MANIFEST_FIELD = "manifests[].files[].content";
const VALUES_PREFIX = "addons[].values.";

/** Refuses secrets and other values that were not filled in or decrypted. */
export function checkUnfilledSecrets(context: ValidationRuleContext): void {
  function visit(value: unknown, path: DocumentFieldPath, field: string): void {
    if (typeof value === "string") {
      const problem = checkText(field, value);
      if (problem !== undefined) context.report(path, problem);
    } else if (Array.isArray(value)) {
      for (const [index, item] of value.entries()) visit(item, [...path, index], `${field}[]`);
    } else if (typeof value === "object" && value !== null) {
      for (const [key, item] of Object.entries(value)) visit(item, [...path, key], field ? `${field}.${key}` : key);
    }
  }
  visit(context.draft, [], "");
}

function checkText(field: string, text: string): ValidationProblem | undefined {
  if (SECRET_FIELD_PATTERNS.includes(field)) {
    const unfilled = findUnfilledSecret(text);
    const found = unfilled && foreignFormMessages.unfilledSecret(withFileHint(unfilled, `${getLastKey(field)}From`));
    return found && asWarningIf(unfilled?.mayBePassword === true, found);
  }
  const encryption = findEncryption(text);
  if (encryption === undefined && findVariable(text) === undefined) return undefined;
  const source = field === MANIFEST_FIELD ? "contentFrom" : field.startsWith(VALUES_PREFIX) ? "valuesFrom" : undefined;
  if (source === undefined)
    // The patch may hold the values of a chart.
    return asWarningIf(
      field.startsWith("k0s.patch."),
      foreignFormMessages.unfilledValue(encryption ?? UNFILLED_VARIABLE),
    );
  // Workloads fill in variables and decrypt values of their own, so only their secrets are refused.
  const secrets = listWorkloadSecrets(field, text);
  if (secrets.some((value) => findVariable(value) === value.trim()))
    return foreignFormMessages.unfilledValue(withFileHint(UNFILLED_VARIABLE, source));
  const isSecretEncrypted = secrets.some((value) => findEncryption(value) !== undefined);
  return encryption && asWarningIf(!isSecretEncrypted, foreignFormMessages.unfilledValue(encryption));
}

const getLastKey = (field: string): string => field.slice(field.lastIndexOf(".") + 1);

const withFileHint = (unfilled: Unfilled, source: string): Unfilled =>
  unfilled === UNFILLED_VARIABLE ? { ...unfilled, hint: foreignFormHints.fillInOrUse(source) } : unfilled;

function listWorkloadSecrets(field: string, text: string): readonly string[] {
  if (field !== MANIFEST_FIELD) return SECRET_KEY_NAME_PATTERN.test(getLastKey(field)) ? [text] : [];
  const secrets: string[] = [];
  maskManifestSecrets(text, (value) => (secrets.push(value), ""));
  return secrets;
}
