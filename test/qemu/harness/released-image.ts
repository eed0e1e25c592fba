/** Builds the test image of the last release from this repository's history. */
import { cpSync, existsSync } from "node:fs";
import { join } from "node:path";
import { ensureDevelopmentSigner } from "../../../iso/build/signing.ts";
import { runHostTool } from "./disk.ts";
import { locateImageFiles, type TestImage } from "./image.ts";

const RELEASED_COMMIT = "8d5b85a8";
const repository = join(import.meta.dir, "../../..");

/** Builds the image with this checkout's signing key, so that it accepts this checkout's bundles. */
export async function buildReleasedImage(): Promise<TestImage> {
  const checkout = join(repository, "out/released");
  if (!existsSync(checkout)) await runHostTool(["git", "clone", "--shared", "--no-checkout", repository, checkout]);
  await runHostTool(["git", "-C", checkout, "checkout", "--force", RELEASED_COMMIT]);
  const signing = join(repository, "out/signing");
  ensureDevelopmentSigner(signing);
  cpSync(signing, join(checkout, "out/signing"), { recursive: true });
  await runHostTool([join(checkout, "dev"), "image", "--k0s", "sim", "--dev-shell"]);
  return locateImageFiles(join(checkout, "out"));
}
