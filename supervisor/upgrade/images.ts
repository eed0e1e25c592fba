/** Checks that a node which gets k0s's images from bundles has those of the next release. */
import type { StageUpgradeBody } from "../../api/upgrade.ts";
import type { Document } from "../../config/document.ts";
import { compareK0sImages, selectK0sImages } from "../../k0s/images/select.ts";
import type { ImageRelease } from "../../lib/bundle/model.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { listBundledImages, readImageConsumer } from "../../provision/images/k0s-images.ts";

interface ReleaseChange {
  readonly document: Document;
  readonly from: ImageRelease;
  readonly to: ImageRelease;
}

const OVERRIDE_HINT = "if the node can pull the images, pass --allow-missing-images";

/** Resolves to a line for the plan if the upgrade may continue although images are, or may be, missing. */
export async function checkReleaseImages(
  host: Host,
  { document, from, to }: ReleaseChange,
  { allowMissingImages = false }: StageUpgradeBody,
): Promise<Result<string | undefined, AppError>> {
  if (document.role === "controller" || to.k0sVersion === from.k0sVersion) return ok(undefined);
  const unchecked = `the image bundles were not compared with the images of k0s ${to.k0sVersion}`;
  const bundled = await listBundledImages(host);
  if (!bundled.ok)
    return allowMissingImages
      ? ok(`${unchecked}: ${bundled.error.message}`)
      : fail("missing-images", unchecked, { cause: bundled.error, hint: `push that bundle again; ${OVERRIDE_HINT}` });
  if (bundled.value.length === 0) return ok(undefined);
  if (to.k0sImages === undefined) return ok(`${unchecked}, because release ${to.version} does not list them`);
  const node = await readImageConsumer(host, document, bundled.value);
  const { missing, causes, isOffline } = compareK0sImages(to.k0sImages, node, bundled.value);
  // The upgrade changes nothing about an image that the running k0s needs too.
  const current = selectK0sImages(from.k0sImages ?? [], node);
  const added = missing.filter((image) => !current.includes(image));
  if (added.length === 0) return ok(undefined);
  if (!isOffline || allowMissingImages) return ok(`the node must pull these images: ${added.join(", ")}`);
  return fail("missing-images", `k0s ${to.k0sVersion} needs images that are in none of this node's image bundles`, {
    details: [added.join(", "), ...causes],
    hint: `upload the airgap bundle of k0s ${to.k0sVersion} with \`cctl images push NODE FILE\`; ${OVERRIDE_HINT}`,
  });
}
