import { crossFieldValidationMessages } from "../messages/rules.ts";
import type { ValidationRuleContext } from "./rule.ts";

/** Requires a role if the API is disabled, because a node without a role waits to receive one over the API. */
export function requireNodeRoleIfApiDisabled(context: ValidationRuleContext): void {
  if (context.given(["role"]) || context.draft.api?.enabled !== false) return;
  context.report(["role"], crossFieldValidationMessages.roleMissing());
}
