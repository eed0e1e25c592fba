import { crossFieldValidationMessages } from "../messages/rules.ts";
import type { ValidationRuleContext } from "./rule.ts";
import { isHaEnabled } from "../schema/service.ts";

/** Allows sqlite only where the cluster will never have more than one controller. */
export function checkDatastoreType(context: ValidationRuleContext): void {
  const { storage, role, ha } = context.draft;
  if (storage?.type !== "sqlite") return;
  const path = ["storage", "type"];
  const joins = Object.keys(context.draft.join ?? {}).length > 0;
  if (role === "controller") context.report(path, crossFieldValidationMessages.sqliteController());
  else if (role === "controller+worker" && joins) context.report(path, crossFieldValidationMessages.sqliteJoin());
  // If the role already rules out HA, that error is enough and no storage conflict is reported.
  else if (isHaEnabled(ha) && role !== "single" && role !== "worker")
    context.report(path, crossFieldValidationMessages.sqliteHa());
}
