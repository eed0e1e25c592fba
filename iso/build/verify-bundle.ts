/** Checks that a node which runs a given image would accept the signature of an upgrade bundle. */
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { BUNDLE_KEYRING_FILE } from "../../lib/bundle/model.ts";
import { runInChroot } from "./base.ts";
import { hardLinkOrCopy } from "./media.ts";
import { BuildError, runBuildTool } from "./run.ts";

export const RAUC_CONFIG_FILE = "/etc/rauc/system.conf";

interface VerifyOptions {
  /** The root image, from which the keyring and the RAUC configuration are read. */
  readonly image: string;
  /** The tree that the image was made from. It provides the node's RAUC, which may differ from the host's. */
  readonly rootfs: string;
  readonly work: string;
}

/** Runs `rauc info` as a node does before an upgrade, and throws a BuildError if RAUC refuses the bundle. */
export function verifyBundleAgainstImage(bundle: string, { image, rootfs, work }: VerifyOptions): void {
  const root = join(work, "verify-root");
  runBuildTool(["cp", "-al", rootfs, root]);
  for (const path of [RAUC_CONFIG_FILE, BUNDLE_KEYRING_FILE]) {
    const target = join(root, path);
    mkdirSync(dirname(target), { recursive: true });
    // The tree consists of hard links into the cache, so an existing file must not be written to.
    rmSync(target, { force: true });
    writeFileSync(target, runBuildTool(["unsquashfs", "-cat", image, path]));
  }
  hardLinkOrCopy(bundle, join(root, "bundle.raucb"));
  try {
    runInChroot(root, ["rauc", "info", "/bundle.raucb"]);
  } catch (error) {
    if (!(error instanceof BuildError)) throw error;
    const cause = error.message.split("\n").at(-1);
    throw new BuildError(
      `nodes that run this image would refuse its upgrade bundle: ${cause}\ncheck --signing-cert and --keyring`,
    );
  } finally {
    runBuildTool(["rm", "-rf", root]);
  }
}
