import { ruleSays } from "../messages/rules.ts";
import { getAt } from "../path.ts";
import { checkExclusive, entries, type RuleContext, uniqueNames } from "./rule.ts";

const PULL_POLICY = ["spec", "images", "default_pull_policy"];

export function checkImages(context: RuleContext): void {
  const { images = [], role, k0s } = context.draft;
  if (images.length === 0) return;
  uniqueNames(context, ["images"], images, "bundle");
  for (const [index] of entries(images)) checkExclusive(context, ["images", index], "seed", "url");
  if (role === "controller") context.report(["images"], ruleSays.imagesWithoutPods());
  if (getAt(k0s?.patch, PULL_POLICY) === "Always")
    context.report(["k0s", "patch", ...PULL_POLICY], ruleSays.imagesPulledAlways());
}
