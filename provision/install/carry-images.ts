/**
 * Copies image bundles from the seed media to the data partition, because the media is gone when the node first boots.
 */
import { withMount } from "../../disks/with-mount.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { type BootFacts, WAITING_IMAGES } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { StepExecutor } from "../../lib/core/step.ts";
import { pathIn } from "../images/model.ts";
import { fromSeed, notHad } from "../images/obtain.ts";
import { checkBundle, copyBundle, sealBundle, sizeOf } from "../images/store.ts";
import type { ImagesStep } from "./model.ts";

/** `root` is the mount point of the partition that will become /var. */
const waitingDirectoryUnder = (root: string): string => WAITING_IMAGES.replace("/var", root);

/** Checks that every bundle is on the seed media and has the document's hash. This runs before any disk is written. */
export async function checkSeeds(
  host: Host,
  { bundles }: ImagesStep,
  boot: BootFacts,
): Promise<Result<void, AppError>> {
  for (const bundle of bundles) {
    const checked = await fromSeed(host, bundle.seed, (path) => checkBundle(host, path, bundle), boot);
    if (!checked.ok) return notHad(bundle, checked.error);
  }
  return ok(undefined);
}

export const imagesExecutor = (boot?: BootFacts): StepExecutor<ImagesStep> => ({
  argv: () => [],
  check: ({ dataPath, bundles }, { host }) =>
    withMount(host, dataPath, "ext4", "ro", async (root) => {
      const sizes = await Promise.all(
        bundles.map((bundle) => sizeOf(host, pathIn(waitingDirectoryUnder(root), bundle))),
      );
      return ok(sizes.includes(undefined) ? ("todo" as const) : ("done" as const));
    }),
  run: ({ dataPath, bundles }, { host, report }) =>
    withMount(host, dataPath, "ext4", "rw", async (root) => {
      for (const bundle of bundles) {
        const [path, finalPath] = [
          pathIn(waitingDirectoryUnder(root), bundle, "fetch"),
          pathIn(waitingDirectoryUnder(root), bundle),
        ];
        if ((await sizeOf(host, finalPath)) !== undefined) continue;
        report(`copying ${bundle.seed}`);
        const copied = await fromSeed(
          host,
          bundle.seed,
          (from, sizeBytes) => copyBundle(host, from, path, sizeBytes),
          boot,
        );
        const sealed = copied.ok ? await sealBundle(host, path, bundle) : copied;
        const moved = sealed.ok ? await host.files.rename(path, finalPath) : sealed;
        if (!moved.ok) return notHad(bundle, moved.error);
      }
      return ok(undefined);
    }),
});
