/**
 * Fetches the image bundles that a document lists into the directory that k0s imports from. Either all of them are
 * installed or none.
 */
import { K0S_IMAGES_DIR, INCOMING_IMAGES_DIRECTORY } from "../../k0s/paths.ts";
import { type AppError, fail, hasErrorCode } from "../../lib/core/app-error.ts";
import type { FileChangeHooks } from "../../lib/core/change-hooks.ts";
import { type BootFacts, PENDING_IMAGES_DIRECTORY } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { downloadByteRange, DOWNLOAD_IDLE_TIMEOUT_MS } from "../machine/download-range.ts";
import { readOutboundSettings } from "../outbound/read.ts";
import { withMountedSeedFile } from "../seed/read.ts";
import {
  type ImageBundle,
  isSameImageBundle,
  MAX_IMAGE_BUNDLE_BYTES,
  type DeclaredImageBundle,
  imageBundlePath,
} from "../../lib/images/bundle.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import { installImageBundle, moveImageBundleToImportLast } from "./order.ts";
import { listMissingUploadedBundles, missingBundlesError } from "./push.ts";
import { parseImageBundleList } from "../../render/images.ts";
import { copyImageBundle, findImageBundle, prepareImageBundleDirectory, removeImageBundles } from "./store.ts";
import { decompressImageBundleFile, verifyAndSyncOrDeleteImageBundle } from "./verify.ts";

const SEED_MOUNT = "/run/corium/seed/images";
/** The wait has a limit, because a node that has started to write its files accepts no corrected document. */
const LATE_SERVER_WAIT_MS = 30 * 60_000;
const LATE_SERVER_POLL_MS = 60_000;

/**
 * These hooks never remove an installed bundle, so an undo needs neither the USB drive nor the server, and a boot waits
 * for neither.
 */
export const imageBundleChangeHooks: FileChangeHooks = {
  async after([file], { host, reason, warn }) {
    const removePartialFetches = () =>
      removeImageBundles(host, INCOMING_IMAGES_DIRECTORY, ({ ending }) => ending.startsWith("fetch"));
    const dropped = await removePartialFetches();
    const [before, wanted] = [parseImageBundleList(file?.old), parseImageBundleList(file?.next)];
    if (reason !== "apply" && reason !== "first-boot") {
      const preferred = await preferReaddedBundles(host, before, wanted);
      if (!preferred.ok) warn(preferred.error.message);
      return ok(undefined);
    }
    const placed = dropped.ok
      ? await installAllBundles(host, wanted, warn, reason === "first-boot" ? LATE_SERVER_WAIT_MS : 0)
      : dropped;
    if (!placed.ok) {
      await removePartialFetches();
      return placed;
    }
    const preferred = await preferReaddedBundles(host, before, wanted);
    if (!preferred.ok) return preferred;
    return removeImageBundles(host, PENDING_IMAGES_DIRECTORY, (bundle) =>
      wanted.some(({ sha256 }) => sha256 === bundle.sha256),
    );
  },
};

/** If a document returns to a bundle that is still installed, makes that bundle's images take precedence again. */
async function preferReaddedBundles(
  host: Host,
  before: readonly ImageBundle[],
  wanted: readonly ImageBundle[],
): Promise<Result<void, AppError>> {
  const without = (all: readonly ImageBundle[], others: readonly ImageBundle[]): readonly ImageBundle[] =>
    all.filter((bundle) => !others.some((other) => isSameImageBundle(other, bundle)));
  const findFiles = (bundles: readonly ImageBundle[]): Promise<readonly ImageBundle[]> =>
    Promise.all(bundles.map(async (bundle) => (await findImageBundle(host, K0S_IMAGES_DIR, bundle)) ?? bundle));
  const [earlier, next] = [await findFiles(before), await findFiles(wanted)];
  for (const bundle of without(next, earlier)) {
    const preferred = await moveImageBundleToImportLast(host, bundle, without(earlier, next));
    if (!preferred.ok) return preferred;
  }
  return ok(undefined);
}

async function installAllBundles(
  host: Host,
  wanted: readonly DeclaredImageBundle[],
  warn: (message: string) => void,
  serverWaitMs: number,
): Promise<Result<void, AppError>> {
  const missing = await listMissingUploadedBundles(host, { images: [...wanted] });
  if (missing.length > 0) {
    const { hint = "", ...cause } = missingBundlesError(missing);
    return fail("images", "images: failed to get the image bundles", { cause, hint });
  }
  const fetched = new Map<DeclaredImageBundle, string>();
  for (const bundle of wanted) {
    if ((await findImageBundle(host, K0S_IMAGES_DIR, bundle)) !== undefined) continue;
    const path = imageBundlePath(INCOMING_IMAGES_DIRECTORY, bundle, "fetch");
    const isAlreadyAccepted = (await findImageBundle(host, PENDING_IMAGES_DIRECTORY, bundle)) !== undefined;
    const onWait = (): void =>
      warn(`waiting up to ${serverWaitMs / 60_000} min for the server of image bundle ${bundle.name}`);
    const result = await pollUntil(
      host.clock,
      { timeoutMs: serverWaitMs, intervalMs: LATE_SERVER_POLL_MS, onWait },
      () => fetchBundle(host, bundle, path),
      (attempt) =>
        attempt.ok ||
        bundle.url === undefined ||
        !hasErrorCode(attempt.error, "dns", "unreachable", "refused", "timeout"),
    );
    const sealed = result.ok
      ? await verifyAndSyncOrDeleteImageBundle(host, path, bundle, { warn, isAlreadyAccepted })
      : result;
    const tarPath = sealed.ok ? await decompressImageBundleFile(host, path, sealed.value) : sealed;
    if (!tarPath.ok) return imageBundleUnavailableError(bundle, tarPath.error);
    fetched.set(bundle, tarPath.value);
  }
  for (const [bundle, path] of fetched) {
    const moved = await installImageBundle(host, path, bundle);
    if (!moved.ok) return imageBundleUnavailableError(bundle, moved.error);
  }
  return ok(undefined);
}

export const imageBundleUnavailableError = ({ name }: DeclaredImageBundle, { hint, ...cause }: AppError) =>
  fail("images", `images: failed to get image bundle ${name}`, { cause, ...(hint !== undefined && { hint }) });

async function fetchBundle(host: Host, bundle: DeclaredImageBundle, path: string): Promise<Result<void, AppError>> {
  const waiting = await findImageBundle(host, PENDING_IMAGES_DIRECTORY, bundle);
  if (waiting !== undefined) return copyImageBundle(host, waiting.path, path, waiting.sizeBytes);
  if (bundle.url !== undefined) return download(host, bundle.url, path);
  if (bundle.seed !== undefined)
    return withSeedImageBundleFile(host, bundle.seed, (from, sizeBytes) =>
      copyImageBundle(host, from, path, sizeBytes),
    );
  return err(missingBundlesError([bundle]));
}

/**
 * Runs `use` on a file from the seed media, and fails if none has it. Pass `boot` on a live system to search its boot
 * media too.
 */
export async function withSeedImageBundleFile(
  host: Host,
  file: string,
  use: (path: string, sizeBytes: number) => Promise<Result<void, AppError>>,
  boot?: BootFacts,
): Promise<Result<void, AppError>> {
  const found = await withMountedSeedFile(
    host,
    { directory: SEED_MOUNT, ...(boot !== undefined && { boot }) },
    file,
    use,
  );
  if (!found.ok) return found;
  if (found.value) return ok(undefined);
  return fail("no-seed", `file ${file} was not found on any seed media`, {
    hint: "plug in a USB drive labeled CORIUM with the file in its top-level directory",
  });
}

/**
 * Downloads a bundle. Its hash is verified afterwards, so neither the URL scheme nor the server's certificate matters.
 * The size is known only at the end.
 */
async function download(host: Host, url: string, path: string): Promise<Result<void, AppError>> {
  const outbound = await readOutboundSettings(host);
  const request = {
    url,
    timeoutMs: DOWNLOAD_IDLE_TIMEOUT_MS,
    maxBytes: MAX_IMAGE_BUNDLE_BYTES,
    isPinned: true,
    ...outbound,
  };
  const result = await downloadByteRange(
    host,
    request,
    { offset: 0, length: MAX_IMAGE_BUNDLE_BYTES },
    async (offset, bytes) => {
      const space = await prepareImageBundleDirectory(host, INCOMING_IMAGES_DIRECTORY, offset + bytes.length, offset);
      return space.ok ? host.large.writeAt(path, offset, bytes) : space;
    },
  );
  return result.ok ? ok(undefined) : result;
}
