import { asWarningIf } from "../messages/codes.ts";
import { crossFieldValidationMessages } from "../messages/rules.ts";
import { DEFAULT_UPGRADE_SCHEDULE } from "../schema/upgrades.ts";
import type { ValidationRuleContext } from "./rule.ts";

export function validateUpgradesConfig(context: ValidationRuleContext): void {
  const { upgrades } = context.draft;
  if (upgrades === undefined || !["automatic", "mode"].every((key) => context.isValidAt(["upgrades", key]))) return;
  const { automatic = "none", mode, schedule } = upgrades;
  const isExternal = mode === "external";
  if (automatic === "none" && !isExternal) {
    if (context.given(["upgrades", "schedule"]) && schedule !== DEFAULT_UPGRADE_SCHEDULE) {
      context.report(["upgrades", "schedule"], crossFieldValidationMessages.scheduleWithoutMode());
    }
    return;
  }
  if (!context.given(["upgrades", "source"])) {
    // Another tool can upgrade a node that has no source.
    context.report(
      isExternal ? ["upgrades", "mode"] : ["upgrades"],
      asWarningIf(isExternal, crossFieldValidationMessages.upgradesWithoutSource()),
    );
  }
  if (isExternal && automatic !== "none") {
    context.report(["upgrades", "automatic"], crossFieldValidationMessages.automaticWhileExternal(automatic));
  }
}
