/** Reads what is needed to compare a node's image bundles with the images of a k0s version. */
import type { Document } from "../../config/document.ts";
import { getValueAtPath } from "../../config/path.ts";
import { readCachedImageSettings } from "../../k0s/balancer.ts";
import {
  buildClusterSpec,
  compareK0sImages,
  describeMissingK0sImages,
  type ImageConsumer,
} from "../../k0s/images/select.ts";
import { deepMergeK0sConfig } from "../../k0s/merge.ts";
import { K0S_IMAGES_DIR } from "../../k0s/paths.ts";
import { readImageRelease } from "../../lib/bundle/read-release.ts";
import { type AppError, fail, formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import { streamErrorToResult, unwrapOrThrowStreamError } from "../../lib/core/byte-stream.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { BundledName } from "../../lib/images/model.ts";
import { listBundledNames, withoutImageTag } from "../../lib/images/names.ts";
import { resolveImages } from "../../lib/images/resolve.ts";
import { skimImageArchive } from "../../lib/images/scan.ts";
import { readNodeArchitecture } from "./verify.ts";

/** Lists the images that k0s imports on this node, in the order of the imports. A file that is not an image archive has none. */
export async function listBundledImages(host: Host): Promise<Result<readonly BundledName[], AppError>> {
  const listed = await host.files.list(K0S_IMAGES_DIR);
  if (!listed.ok) return listed.error.code === "ENOENT" ? ok([]) : listed;
  const architecture = await readNodeArchitecture(host);
  const names: BundledName[] = [];
  // The links that order the imports (order.ts) point to files in this directory, and only a file's last import counts.
  const imports = listed.value.toSorted().map((name) => name.replace(/^~\d{9}-/, ""));
  const files = imports.filter((name, at) => at === imports.lastIndexOf(name) && listed.value.includes(name));
  for (const path of files.map((name) => `${K0S_IMAGES_DIR}/${name}`)) {
    const scanned = await skimImageArchive(async (offset, length) =>
      unwrapOrThrowStreamError(await host.large.readAt(path, offset, length)),
    ).then(ok, streamErrorToResult);
    if (!scanned.ok && /^E(?!ISDIR|NOENT)/.test(scanned.error.code))
      return fail("images", `failed to read the image bundle ${path}`, { cause: scanned.error });
    const images = scanned.ok ? resolveImages(scanned.value, architecture) : scanned;
    if (images.ok) names.push(...listBundledNames(images.value));
  }
  return ok(names);
}

/**
 * A worker's document names only the cluster's CNI. The balancer and the registry come from the settings that k0s has
 * cached, and the rest from the bundles.
 */
export async function readImageConsumer(
  host: Host,
  document: Document,
  bundled: readonly BundledName[],
): Promise<ImageConsumer> {
  const spec = buildClusterSpec(document);
  if (document.role !== "worker") return { document, spec };
  const { balancer, pauseImage } = await readCachedImageSettings(host);
  const names = bundled.map(({ name }) => withoutImageTag(name));
  const cached = getValueAtPath(pauseImage, ["image"]);
  const pause = typeof cached === "string" ? cached : names.findLast((name) => name.endsWith("/k0sproject/pause"));
  const repository = /^(?!quay\.io\/k0sproject\/)(.+)\/k0sproject\/pause$/.exec(pause ?? "")?.[1];
  // A custom CNI may replace kube-proxy.
  const disabled =
    getValueAtPath(spec, ["network", "provider"]) === "custom" && !names.some((name) => name.endsWith("/kube-proxy"));
  // The balancer's image is left out, because it is that of the running k0s.
  const nodeLocalLoadBalancing = {
    enabled: getValueAtPath(balancer, ["enabled"]),
    type: getValueAtPath(balancer, ["type"]),
  };
  const known = { images: { repository }, network: { kubeProxy: { disabled }, nodeLocalLoadBalancing } };
  return { document, spec: deepMergeK0sConfig(spec, known) };
}

/** Names the images that this release's k0s is about to need and that no bundle has. The node may still pull them. */
export async function warnAboutMissingK0sImages(
  host: Host,
  document: Document,
  warn: (message: string) => void,
): Promise<void> {
  const k0sImages = (await readImageRelease(host.files))?.k0sImages;
  if (k0sImages === undefined) return;
  const bundled = await listBundledImages(host);
  if (!bundled.ok) return warn(`failed to look for the images of k0s: ${formatErrorOnOneLine(bundled.error)}`);
  const node = await readImageConsumer(host, document, bundled.value);
  const warning = describeMissingK0sImages(k0sImages, node, bundled.value);
  if (warning !== undefined) warn(warning);
  if (document.role !== "worker") return;
  // A worker learns only after it has joined whether its cluster has a balancer.
  const spec = deepMergeK0sConfig(node.spec, { network: { nodeLocalLoadBalancing: { enabled: true } } });
  const own = compareK0sImages(k0sImages, node, bundled.value);
  const { missing } = compareK0sImages(k0sImages, { document, spec }, bundled.value);
  const balancer = missing.find((image) => !own.missing.includes(image));
  if (own.isOffline && balancer !== undefined)
    warn(`if the cluster has ha, this worker also needs ${balancer}, which is in no image bundle`);
}
