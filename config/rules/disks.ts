import { checkUniqueNames, type RuleContext } from "./rule.ts";

export function checkDisks(context: RuleContext): void {
  checkUniqueNames(context, ["disks"], context.draft.disks, "disks");
}
