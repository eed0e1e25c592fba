import { parseKubernetesManifest } from "../kubernetes/manifest.ts";
import { findManifestProblems } from "../kubernetes/manifest-problems.ts";
import { yamlErrorMessages } from "../messages/decode.ts";
import { crossFieldValidationMessages } from "../messages/rules.ts";
import type { DocumentFieldPath } from "../path.ts";
import { K0S_ETCD_STACK_NAME } from "../values/names.ts";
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
  for (const [index, { name, files }] of definedEntriesWithIndex(stacks)) {
    if (name === K0S_ETCD_STACK_NAME)
      context.report(["manifests", index, "name"], crossFieldValidationMessages.sharedStack(name));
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
