import { crossFieldValidationMessages } from "../messages/rules.ts";
import type { ValidationRuleContext } from "./rule.ts";

export function checkKubernetesVersion(context: ValidationRuleContext): void {
  const version = context.draft.kubernetes?.version;
  if (version === undefined || context.k0sVersions === undefined || context.k0sVersions.includes(version)) return;
  context.report(["kubernetes", "version"], crossFieldValidationMessages.unlistedVersion(version));
}
