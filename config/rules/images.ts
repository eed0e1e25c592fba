import { crossFieldValidationMessages } from "../messages/rules.ts";
import { getValueAtPath } from "../path.ts";
import {
  checkMutuallyExclusiveFields,
  definedEntriesWithIndex,
  type ValidationRuleContext,
  checkUniqueNames,
} from "./rule.ts";

const PULL_POLICY = ["spec", "images", "default_pull_policy"];

export function validateImageBundlesConfig(context: ValidationRuleContext): void {
  const { images = [], role, k0s } = context.draft;
  if (images.length === 0) return;
  checkUniqueNames(context, ["images"], images, "bundles");
  for (const [index] of definedEntriesWithIndex(images))
    checkMutuallyExclusiveFields(context, ["images", index], "seed", "url");
  if (role === "controller") context.report(["images"], crossFieldValidationMessages.imagesWithoutPods());
  if (getValueAtPath(k0s?.patch, PULL_POLICY) === "Always")
    context.report(["k0s", "patch", ...PULL_POLICY], crossFieldValidationMessages.imagesPulledAlways());
}
