import { type ManifestPosition, type ParsedManifest, parseKubernetesManifest } from "../manifest.ts";
import { isNamespacedKind } from "../namespaced.ts";
import { quoteUserText, type ValidationProblem } from "../messages/codes.ts";
import { yamlErrorMessages } from "../messages/decode.ts";
import { crossFieldValidationMessages } from "../messages/rules.ts";
import { getValueAtPath, type DocumentFieldPath } from "../path.ts";
import {
  definedEntriesWithIndex,
  checkMutuallyExclusiveFields,
  checkUniqueNames,
  type ValidationRuleContext,
} from "./rule.ts";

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
      const file = [...path, at];
      checkMutuallyExclusiveFields(context, file, "content", "contentFrom");
      if (content !== undefined) checkContent(context, [...file, "content"], content);
      else if (!context.given([...file, "content"]) && !context.given([...file, "contentFrom"]))
        context.report([...file, "content"], crossFieldValidationMessages.secretMissing("content", "contentFrom"));
    }
  }
}

function checkContent(context: ValidationRuleContext, path: DocumentFieldPath, content: string): void {
  const manifest = parseKubernetesManifest(content);
  if (manifest.kind === "broken")
    return context.report(
      path,
      crossFieldValidationMessages.manifestBroken(manifest.line, manifest.cause),
      manifest.offset,
    );
  if (manifest.kind === "too-deep") return context.report(path, yamlErrorMessages.tooDeep("value"));
  // A node that already runs this document must keep working, even though k0s has never been able to create objects
  // without a namespace.
  for (const { problem, at } of findManifestProblems(manifest, { checksNamespaces: !context.isRunning }))
    context.report(path, problem, at?.offset);
}

/**
 * Checks that each YAML document has an apiVersion and a kind. Empty documents are allowed if the file has at least one
 * object.
 */
export function findManifestProblems(
  { objects, starts }: Extract<ParsedManifest, { kind: "objects" }>,
  { checksNamespaces }: { readonly checksNamespaces: boolean },
): readonly { readonly problem: ValidationProblem; readonly at?: ManifestPosition | undefined }[] {
  for (const [index, object] of objects.entries()) {
    const missing = (["apiVersion", "kind"] as const).find((field) => object !== null && !hasText(object, field));
    if (missing !== undefined)
      return [{ problem: crossFieldValidationMessages.manifestNoObject(index + 1, missing), at: starts[index] }];
  }
  if (objects.every((object) => object === null)) return [{ problem: crossFieldValidationMessages.manifestEmpty() }];
  return (checksNamespaces ? objects : []).flatMap((object, index) =>
    findObjectsWithoutNamespace(object).map((name) => ({
      problem: crossFieldValidationMessages.manifestNoNamespace(name, starts[index]?.line ?? 1),
      at: starts[index],
    })),
  );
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
