import type { Document } from "./document.ts";

/**
 * What the upgrade timer does with a new release: `look` only reports it, `download` also stages it, and `apply` also
 * boots it.
 */
export type AutoUpgradeMode = "look" | "download" | "apply";

/** Returns the action of the upgrade timer, or undefined if the node has no timer. */
export function getAutoUpgradeAction({ automatic, mode }: Document["upgrades"]): AutoUpgradeMode | undefined {
  if (mode === "external") return "look";
  return automatic === "none" ? undefined : automatic;
}
