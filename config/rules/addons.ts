import { crossFieldValidationMessages } from "../messages/rules.ts";
import { invalidValueMessages } from "../messages/values.ts";
import type { DocumentFieldPath } from "../path.ts";
import { isStringInYaml11 } from "../yaml11.ts";
import { checkFreeFormMap } from "./free.ts";
import { definedEntriesWithIndex, checkUniqueNames, type ValidationRuleContext } from "./rule.ts";

export function validateAddonsConfig(context: ValidationRuleContext): void {
  const { addons = [], role } = context.draft;
  if (role === "worker" && addons.length > 0)
    context.report(["addons"], crossFieldValidationMessages.notOnWorker("addons"));
  checkUniqueNames(context, ["addons"], addons, "add-ons");
  for (const [index, { name, namespace, values }] of definedEntriesWithIndex(addons)) {
    for (const [key, text] of Object.entries({ name, namespace })) {
      if (text === undefined || isStringInYaml11(text) || context.isRunning) continue;
      context.report(["addons", index, key], crossFieldValidationMessages.notReadAsText(text));
    }
    checkQuotedBooleans(context, ["addons", index, "values"], values, 0);
    checkFreeFormMap(context, ["addons", index, "values"], values);
  }
}

/** Checks Helm repositories. Any add-on may declare one for all the others, and each name must have a single URL. */
export function validateHelmRepositories(context: ValidationRuleContext): void {
  const { addons } = context.draft;
  const urls = new Map<string, string | undefined>();
  let isComplete = true;
  for (const [index, { repository }] of definedEntriesWithIndex(addons)) {
    if (!context.isValidAt(["addons", index, "repository"])) isComplete = false;
    if (repository?.name === undefined) continue;
    const { name, url } = repository;
    const known = urls.get(name);
    if (known !== undefined && url !== undefined && known !== url) {
      context.report(["addons", index, "repository", "url"], crossFieldValidationMessages.repositoryTwice(name));
    }
    if (known === undefined) urls.set(name, url);
  }
  for (const [index, { chart }] of definedEntriesWithIndex(addons)) {
    const repository = chart?.startsWith("oci://") === false ? chart.split("/")[0] : undefined;
    if (repository !== undefined && !urls.has(repository) && isComplete) {
      context.report(["addons", index, "chart"], crossFieldValidationMessages.undeclaredRepository(repository));
    }
  }
}

/** Matches the keys of maps whose values Kubernetes requires to be strings. */
const TEXT_MAPS = /(?:annotations|labels|selector|env|args|data)$/i;

/** Warns about quoted booleans, because a chart's `if` treats `enabled: "false"` as true, which is rarely intended. */
function checkQuotedBooleans(
  context: ValidationRuleContext,
  path: DocumentFieldPath,
  value: unknown,
  depth: number,
): void {
  if (depth > 30) return;
  if (value === "true" || value === "false") context.report(path, invalidValueMessages.quotedBoolean(value));
  if (typeof value !== "object" || value === null) return;
  for (const [key, item] of Object.entries(value)) {
    if (TEXT_MAPS.test(key) || key.includes("/")) continue;
    checkQuotedBooleans(context, [...path, Array.isArray(value) ? Number(key) : key], item, depth + 1);
  }
}
