/**
 * An image bundle that an operator uploads in chunks. An interrupted upload resumes where it stopped, unless another
 * bundle is pushed in between.
 */
import type { PushAnswer } from "../../api/images.ts";
import { K0S_IMAGES_DIR, INCOMING_IMAGES_DIRECTORY } from "../../k0s/paths.ts";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { PENDING_IMAGES_DIRECTORY } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import {
  type ImageBundle,
  isSameImageBundle,
  imageBundlePath,
  listImageBundlesToUpload,
} from "../../lib/images/bundle.ts";
import { installImageBundle, moveImageBundleToImportLast } from "./order.ts";
import { findImageBundle, prepareImageBundleDirectory, removeImageBundles, readFileSizeBytes } from "./store.ts";
import { decompressImageBundleFile, verifyAndSyncOrDeleteImageBundle } from "./verify.ts";

export interface ImageBundlePush extends ImageBundle {
  readonly sizeBytes: number;
  /** The size of a compressed bundle after decompression, if the client knows it. */
  readonly tarBytes?: number | undefined;
  readonly isInService: boolean;
}

const pushDirectories = ({ isInService }: ImageBundlePush) =>
  isInService
    ? ({ partial: INCOMING_IMAGES_DIRECTORY, whole: K0S_IMAGES_DIR, state: "in-place" } as const)
    : ({ partial: PENDING_IMAGES_DIRECTORY, whole: PENDING_IMAGES_DIRECTORY, state: "waiting" } as const);

/**
 * Reports the progress of a push, and verifies and installs the bundle once all bytes have arrived. Refuses an
 * incomplete push if there is no space for the rest.
 */
export async function installImageBundleIfComplete(
  host: Host,
  push: ImageBundlePush,
): Promise<Result<PushAnswer, AppError>> {
  const { partial, whole, state } = pushDirectories(push);
  const completed = ok({ reached: push.sizeBytes, state });
  if ((await readFileSizeBytes(host, imageBundlePath(whole, push))) !== undefined) {
    const preferred = push.isInService ? await moveImageBundleToImportLast(host, push) : ok(undefined);
    return preferred.ok ? completed : preferred;
  }
  const path = imageBundlePath(partial, push, "part");
  const cleared = await removeImageBundles(
    host,
    partial,
    (each) => each.ending === "part-unpacked" || (each.ending === "part" && !isSameImageBundle(each, push)),
  );
  if (!cleared.ok) return cleared;
  const reached = (await readFileSizeBytes(host, path)) ?? 0;
  if (reached < push.sizeBytes) {
    const space = await prepareImageBundleDirectory(
      host,
      partial,
      Math.max(push.sizeBytes, push.tarBytes ?? 0),
      reached,
    );
    return space.ok ? ok({ reached, state: "partial" }) : space;
  }
  const sealed = await verifyAndSyncOrDeleteImageBundle(host, path, push);
  if (!sealed.ok) return sealed;
  if (!push.isInService) {
    // A waiting bundle stays compressed, because the first boot verifies its hash again.
    const renamed = await host.files.rename(path, imageBundlePath(whole, push));
    return renamed.ok ? completed : renamed;
  }
  const tarPath = await decompressImageBundleFile(host, path, sealed.value);
  const moved = tarPath.ok ? await installImageBundle(host, tarPath.value, push) : tarPath;
  return moved.ok ? completed : moved;
}

/** Writes one chunk of a pushed bundle. Bytes that the node already has may be sent again, but a gap is refused. */
export async function writeImageBundleChunk(
  host: Host,
  push: ImageBundlePush,
  offset: number,
  bytes: Uint8Array,
): Promise<Result<void, AppError>> {
  const path = imageBundlePath(pushDirectories(push).partial, push, "part");
  const reached = (await readFileSizeBytes(host, path)) ?? 0;
  if (offset <= reached) return host.large.writeAt(path, offset, bytes);
  return fail(
    "offset",
    `the chunk starts at offset ${offset}, but the node has received only ${reached} bytes of this bundle`,
    {
      hint: "push the bundle again, and push only one bundle at a time",
    },
  );
}

/** Lists the document's bundles that must be uploaded, and that have not arrived yet under any name. */
export async function listMissingUploadedBundles(
  host: Host,
  document: Parameters<typeof listImageBundlesToUpload>[0],
): Promise<readonly ImageBundle[]> {
  const missing: ImageBundle[] = [];
  for (const bundle of listImageBundlesToUpload(document)) {
    const found =
      (await findImageBundle(host, K0S_IMAGES_DIR, bundle)) ??
      (await findImageBundle(host, PENDING_IMAGES_DIRECTORY, bundle));
    if (found === undefined) missing.push(bundle);
  }
  return missing;
}

export const missingBundlesError = (missing: readonly ImageBundle[]): AppError =>
  appError("not-pushed", "these image bundles have no seed or url, and have not been uploaded", {
    details: missing.map(({ name, sha256 }) => `${name}, with sha256 ${sha256}`),
    hint: `for each: cctl images push NODE FILE --name ${missing.length === 1 ? missing[0]?.name : "NAME"}`,
  });
