import { ruleSays } from "../messages/rules.ts";
import { MAX_IMAGE_BUNDLES } from "../schema/images.ts";
import { checkExclusive, entries, type RuleContext, uniqueNames } from "./rule.ts";

const PULL_POLICY = ["spec", "images", "default_pull_policy"];

export function checkImages(context: RuleContext): void {
  const { images = [], role, k0s } = context.draft;
  if (images.length === 0) return;
  if (images.length > MAX_IMAGE_BUNDLES) context.report(["images"], ruleSays.tooManyBundles(MAX_IMAGE_BUNDLES));
  uniqueNames(context, ["images"], images, "bundle");
  for (const [index] of entries(images)) checkExclusive(context, ["images", index], "seed", "url");
  if (role === "controller") context.report(["images"], ruleSays.imagesWithoutPods());
  const policy = PULL_POLICY.reduce<unknown>((value, key) => Object(value)[key], k0s?.patch);
  if (policy === "Always") context.report(["k0s", "patch", ...PULL_POLICY], ruleSays.imagesPulledAlways());
}
