import { crossFieldValidationMessages } from "../messages/rules.ts";
import type { RuleContext } from "./rule.ts";

export function checkKubernetesVersion(context: RuleContext): void {
  const version = context.draft.kubernetes?.version;
  if (version === undefined || context.k0sVersions === undefined || context.k0sVersions.includes(version)) return;
  context.report(["kubernetes", "version"], crossFieldValidationMessages.unlistedVersion(version));
}
