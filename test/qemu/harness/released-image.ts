/** Builds the test images of the last release from this repository's history. */
import { cpSync, existsSync } from "node:fs";
import { join } from "node:path";
import { ensureDevelopmentSigner } from "../../../iso/build/signing.ts";
import { chooseTestK0s } from "../../../sandbox/container/k0s.ts";
import { runHostTool } from "./disk.ts";
import { locateImageFiles, type TestImage } from "./image.ts";

const RELEASED_COMMIT = "8d5b85a8";
const repository = join(import.meta.dir, "../../..");
const checkout = join(repository, "out/released");

/** Builds with this checkout's signing key, so that the result accepts this checkout's bundles. */
async function buildRelease(options: readonly string[]): Promise<void> {
  if (!existsSync(checkout)) await runHostTool(["git", "clone", "--shared", "--no-checkout", repository, checkout]);
  await runHostTool(["git", "-C", checkout, "checkout", "--force", RELEASED_COMMIT]);
  const signing = join(repository, "out/signing");
  ensureDevelopmentSigner(signing);
  cpSync(signing, join(checkout, "out/signing"), { recursive: true });
  await runHostTool([join(checkout, "dev"), "image", ...options]);
}

export async function buildReleasedImage(): Promise<TestImage> {
  await buildRelease(["--k0s", "sim", "--dev-shell"]);
  return locateImageFiles(join(checkout, "out"));
}

/** Returns the root filesystem for container nodes, which also holds that release's cctl. */
export async function buildReleasedContainerRoot(): Promise<string> {
  const out = join(checkout, "out/container");
  await buildRelease([...chooseTestK0s().argv, "--root-only", "--out", out]);
  return join(out, "root");
}
