import { parseKubernetesManifest } from "../manifest.ts";
import { isNamespacedKind } from "../namespaced.ts";
import { quoteUserText } from "../messages/codes.ts";
import { yamlErrorMessages } from "../messages/decode.ts";
import { crossFieldValidationMessages } from "../messages/rules.ts";
import { getValueAtPath, type DocumentFieldPath } from "../path.ts";
import { definedEntriesWithIndex, checkUniqueNames, type ValidationRuleContext } from "./rule.ts";

export function validateManifests(context: ValidationRuleContext): void {
  const stacks = context.draft.manifests ?? [];
  if (context.draft.role === "worker" && stacks.length > 0) {
    context.report(["manifests"], crossFieldValidationMessages.notOnWorker("manifests"));
  }
  checkUniqueNames(context, ["manifests"], stacks, "stacks");
  for (const [index, { files }] of definedEntriesWithIndex(stacks)) {
    const path = ["manifests", index, "files"];
    if (files?.length === 0) context.report(path, crossFieldValidationMessages.noFiles());
    checkUniqueNames(context, path, files, "files");
    for (const [at, { content }] of definedEntriesWithIndex(files)) {
      if (content !== undefined) checkContent(context, [...path, at, "content"], content);
    }
  }
}

/**
 * Checks that each YAML document parses and has an apiVersion and a kind. Empty documents are allowed if the file has
 * at least one object.
 */
function checkContent(context: ValidationRuleContext, path: DocumentFieldPath, content: string): void {
  const manifest = parseKubernetesManifest(content);
  if (manifest.kind === "broken")
    return context.report(
      path,
      crossFieldValidationMessages.manifestBroken(manifest.line, manifest.cause),
      manifest.offset,
    );
  if (manifest.kind === "too-deep") return context.report(path, yamlErrorMessages.tooDeep("value"));
  for (const [index, object] of manifest.objects.entries()) {
    const missing = (["apiVersion", "kind"] as const).find((field) => object !== null && !hasText(object, field));
    if (missing !== undefined)
      return context.report(
        path,
        crossFieldValidationMessages.manifestNoObject(index + 1, missing),
        manifest.starts[index]?.offset,
      );
  }
  if (manifest.objects.every((object) => object === null))
    context.report(path, crossFieldValidationMessages.manifestEmpty());
  // A node that already runs this document must keep working, even though k0s has never been able to create such
  // objects.
  if (context.isRunning) return;
  for (const [index, object] of manifest.objects.entries()) {
    const { line = 1, offset } = manifest.starts[index] ?? {};
    for (const name of findObjectsWithoutNamespace(object)) {
      context.report(path, crossFieldValidationMessages.manifestNoNamespace(name, line), offset);
    }
  }
}

/**
 * Returns labels such as `Deployment "web"` for namespaced objects that have no namespace. k0s would submit them
 * without one, and the API server would refuse them.
 */
function findObjectsWithoutNamespace(value: unknown): readonly string[] {
  const [apiVersion, kind] = [getValueAtPath(value, ["apiVersion"]), getValueAtPath(value, ["kind"])];
  if (typeof apiVersion !== "string" || typeof kind !== "string") return [];
  const items = getValueAtPath(value, ["items"]);
  if (kind.endsWith("List") && Array.isArray(items)) return items.flatMap(findObjectsWithoutNamespace);
  if (!isNamespacedKind(apiVersion, kind) || hasText(getValueAtPath(value, ["metadata"]), "namespace")) return [];
  const name = getValueAtPath(value, ["metadata", "name"]);
  return [typeof name === "string" ? `${kind} ${quoteUserText(name)}` : `a ${kind}`];
}

function hasText(object: unknown, field: string): boolean {
  if (typeof object !== "object" || object === null || !Object.hasOwn(object, field)) return false;
  const value = (object as Record<string, unknown>)[field];
  return typeof value === "string" && value.trim() !== "";
}
