import { crossFieldValidationMessages } from "../messages/rules.ts";
import { checkFreeFormMap } from "./free.ts";
import type { ValidationRuleContext } from "./rule.ts";

/**
 * Returns true if the patch sets only `spec.network.dualStack`, which a worker uses to give its kubelet both node
 * addresses.
 */
function isOnlyDualStack(patch: unknown): boolean {
  let at = patch;
  for (const key of ["spec", "network", "dualStack"]) {
    const [only, ...others] = typeof at === "object" && at !== null ? Object.entries(at) : [];
    if (only?.[0] !== key || others.length > 0) return false;
    at = only[1];
  }
  return true;
}

export function checkK0sPatch(context: ValidationRuleContext): void {
  const patch = context.draft.k0s?.patch;
  const path = ["k0s", "patch"];
  if (context.draft.role === "worker" && Object.keys(patch ?? {}).length > 0 && !isOnlyDualStack(patch)) {
    context.report(path, crossFieldValidationMessages.patchOnWorker());
  }
  checkFreeFormMap(context, path, patch);
}
