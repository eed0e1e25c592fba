import { crossFieldValidationMessages } from "../messages/rules.ts";
import type { ValidationRuleContext } from "./rule.ts";

/** Validates `network.handover`, which hands a custom CNI over to GitOps. */
export function validateHandoverConfig(context: ValidationRuleContext): void {
  const { network, manifests } = context.draft;
  const handover = network?.handover;
  if (handover === undefined) return;
  const path = ["network", "handover"];
  if (context.isValidAt(["network", "cni"]) && network?.cni !== "custom") {
    context.report(path, crossFieldValidationMessages.handoverCni());
    return;
  }
  const { mode } = handover;
  const isGiven = (field: string): boolean => context.given([...path, field]);
  if (mode !== undefined && mode !== "disabled" && !isGiven("stack")) {
    context.report([...path, "stack"], crossFieldValidationMessages.handoverNeeds(mode, "stack"));
  }
  if (mode === "automatic" && !isGiven("application")) {
    context.report([...path, "application"], crossFieldValidationMessages.handoverNeeds(mode, "application"));
  }
  const { stack } = handover;
  const names = (manifests ?? []).map((entry) => entry?.name);
  if (stack === undefined || names.includes(stack) || names.includes(undefined)) return;
  if (context.isValidAt(["manifests"]) || names.length > 0) {
    context.report([...path, "stack"], crossFieldValidationMessages.handoverStack(stack));
  }
}
