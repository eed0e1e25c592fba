/**
 * Copies image bundles from the seed media to the data partition, because the media is gone when the node first boots.
 */
import { withTemporaryMount } from "../../disks/with-mount.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { type BootFacts, PENDING_IMAGES_DIRECTORY } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { StepExecutor } from "../../lib/core/step.ts";
import { imageBundlePath } from "../../lib/images/bundle.ts";
import { withSeedImageBundleFile, imageBundleUnavailableError } from "../images/fetch.ts";
import { copyImageBundle, readFileSizeBytes } from "../images/store.ts";
import { verifyAndSyncOrDeleteImageBundle, verifyImageBundle } from "../images/verify.ts";
import type { InstallerCopyImagesStep } from "./model.ts";

/** `root` is the mount point of the partition that will become /var. */
const waitingDirectoryUnder = (root: string): string => PENDING_IMAGES_DIRECTORY.replace("/var", root);

/**
 * Checks that every bundle is on the seed media, has the document's hash and is usable. This runs before any disk is
 * written.
 */
export async function verifySeedImageBundles(
  host: Host,
  { bundles }: InstallerCopyImagesStep,
  boot: BootFacts,
): Promise<Result<void, AppError>> {
  for (const bundle of bundles) {
    const checked = await withSeedImageBundleFile(
      host,
      bundle.seed,
      async (path) => {
        const verified = await verifyImageBundle(host, path, bundle);
        return verified.ok ? ok(undefined) : verified;
      },
      boot,
    );
    if (!checked.ok) return imageBundleUnavailableError(bundle, checked.error);
  }
  return ok(undefined);
}

export const createCopyImageBundlesExecutor = (boot?: BootFacts): StepExecutor<InstallerCopyImagesStep> => ({
  argv: () => [],
  check: ({ dataPath, bundles }, { host }) =>
    withTemporaryMount(host, dataPath, "ext4", "ro", async (root) => {
      const sizes = await Promise.all(
        bundles.map((bundle) => readFileSizeBytes(host, imageBundlePath(waitingDirectoryUnder(root), bundle))),
      );
      return ok(sizes.includes(undefined) ? ("todo" as const) : ("done" as const));
    }),
  run: ({ dataPath, bundles }, { host, report }) =>
    withTemporaryMount(host, dataPath, "ext4", "rw", async (root) => {
      for (const bundle of bundles) {
        const [path, finalPath] = [
          imageBundlePath(waitingDirectoryUnder(root), bundle, "fetch"),
          imageBundlePath(waitingDirectoryUnder(root), bundle),
        ];
        if ((await readFileSizeBytes(host, finalPath)) !== undefined) continue;
        report(`copying ${bundle.seed}`);
        const copied = await withSeedImageBundleFile(
          host,
          bundle.seed,
          (from, sizeBytes) => copyImageBundle(host, from, path, sizeBytes),
          boot,
        );
        const sealed = copied.ok ? await verifyAndSyncOrDeleteImageBundle(host, path, bundle) : copied;
        const moved = sealed.ok ? await host.files.rename(path, finalPath) : sealed;
        if (!moved.ok) return imageBundleUnavailableError(bundle, moved.error);
      }
      return ok(undefined);
    }),
});
