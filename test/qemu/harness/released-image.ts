/** Builds the test images of earlier releases from this repository's history. */
import { dirname, join } from "node:path";
import { ensureDevelopmentSigner } from "../../../iso/build/signing.ts";
import { chooseTestK0s } from "../../../sandbox/container/k0s.ts";
import { runHostTool } from "./disk.ts";
import { findEarlierReleaseImage, locateImageFiles, type TestImage } from "./image.ts";

export const LAST_RELEASE = "cb540977";
const repository = join(import.meta.dir, "../../..");
const getCheckout = (commit: string): string => join(repository, `out/released-${commit}`);

/** Builds with this checkout's signing key, so that the result accepts this checkout's bundles. */
const BUILD_SCRIPT = `set -e; cd "$0"; checkout=$1; commit=$2; shift 2
[ -d "$checkout" ] || git clone --shared --no-checkout . "$checkout"
git -C "$checkout" checkout --force "$commit"
mkdir -p "$checkout/out"
cp -aT out/signing/ "$checkout/out/signing"
exec "$checkout/dev" image "$@"`;

/** Test files that run side by side share the checkout, so their builds take turns. */
async function buildRelease(commit: string, options: readonly string[]): Promise<void> {
  ensureDevelopmentSigner(join(repository, "out/signing"));
  const checkout = getCheckout(commit);
  const build = ["sh", "-c", BUILD_SCRIPT, repository, checkout, commit, ...options];
  await runHostTool(["flock", "--close", `${checkout}.lock`, ...build]);
}

export interface EarlierRelease {
  readonly image: TestImage;
  /** The path of that release's program, which acts as cctl if it is started by that name. */
  readonly program: string;
}

/** Returns the build that CORIUM_VM_EARLIER_IMAGE names, or builds the commit into a directory called `name`. */
export async function prepareEarlierRelease(name: string, commit: string): Promise<EarlierRelease> {
  const given = findEarlierReleaseImage();
  if (given !== undefined) return { image: given, program: join(dirname(given.iso), "corium") };
  const checkout = getCheckout(commit);
  const out = join(checkout, "out", name);
  await buildRelease(commit, ["--k0s", "sim", "--dev-shell", "--out", out]);
  return { image: locateImageFiles(out), program: join(checkout, "out/corium") };
}

/** Returns the root filesystem for container nodes, which also holds that release's cctl. */
export async function buildReleasedContainerRoot(commit: string): Promise<string> {
  const out = join(getCheckout(commit), "out/container");
  await buildRelease(commit, [...chooseTestK0s().argv, "--root-only", "--out", out]);
  return join(out, "root");
}
