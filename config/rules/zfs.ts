import { storageValidationMessages } from "../messages/storage.ts";
import type { ValidationRuleContext } from "./rule.ts";

export function refuseZfsPools(context: ValidationRuleContext): void {
  if (context.draft.zfs?.length) context.report(["zfs"], storageValidationMessages.noZfs());
}
