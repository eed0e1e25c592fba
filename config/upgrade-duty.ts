import type { Document } from "./document.ts";

/** How far the node goes by itself: it says what it would take, stages that too, or also starts it. */
export type UpgradeDuty = "look" | "download" | "apply";

/** Undefined: the node has no upgrade timer. */
export function upgradeDutyOf({ automatic, mode }: Document["upgrades"]): UpgradeDuty | undefined {
  if (mode === "external") return "look";
  return automatic === "none" ? undefined : automatic;
}
