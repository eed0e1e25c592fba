/** Builds the test images of the last release from this repository's history. */
import { dirname, join } from "node:path";
import { ensureDevelopmentSigner } from "../../../iso/build/signing.ts";
import { chooseTestK0s } from "../../../sandbox/container/k0s.ts";
import { runHostTool } from "./disk.ts";
import { findEarlierReleaseImage, locateImageFiles, type TestImage } from "./image.ts";

const RELEASED_COMMIT = "8d5b85a8";
const repository = join(import.meta.dir, "../../..");
const checkout = join(repository, "out/released");

/** Builds with this checkout's signing key, so that the result accepts this checkout's bundles. */
const BUILD_SCRIPT = `set -e; cd "$0"
[ -d out/released ] || git clone --shared --no-checkout . out/released
git -C out/released checkout --force ${RELEASED_COMMIT}
mkdir -p out/released/out
cp -aT out/signing/ out/released/out/signing
exec out/released/dev image "$@"`;

/** Test files that run side by side share the checkout, so their builds take turns. */
async function buildRelease(options: readonly string[]): Promise<void> {
  ensureDevelopmentSigner(join(repository, "out/signing"));
  await runHostTool(["flock", "--close", `${checkout}.lock`, "sh", "-c", BUILD_SCRIPT, repository, ...options]);
}

export interface EarlierRelease {
  readonly image: TestImage;
  /** The path of that release's program, which acts as cctl if it is started by that name. */
  readonly program: string;
}

/** Returns the build that CORIUM_VM_EARLIER_IMAGE names, or builds the last release into a directory called `name`. */
export async function prepareEarlierRelease(name: string): Promise<EarlierRelease> {
  const given = findEarlierReleaseImage();
  if (given !== undefined) return { image: given, program: join(dirname(given.iso), "corium") };
  const out = join(checkout, "out", name);
  await buildRelease(["--k0s", "sim", "--dev-shell", "--out", out]);
  return { image: locateImageFiles(out), program: join(checkout, "out/corium") };
}

/** Returns the root filesystem for container nodes, which also holds that release's cctl. */
export async function buildReleasedContainerRoot(): Promise<string> {
  const out = join(checkout, "out/container");
  await buildRelease([...chooseTestK0s().argv, "--root-only", "--out", out]);
  return join(out, "root");
}
