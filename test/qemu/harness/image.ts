/** The test image, built from this source tree with the k0s simulator and a root shell on ttyS1. */
import { createHash } from "node:crypto";
import { copyFileSync, mkdirSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { buildEmbeddedConfigCpio } from "../../../iso/baked.ts";
import type { Architecture } from "../../../lib/core/architecture.ts";
import { DISABLE_ASLR_ARGUMENT, type VmOptions } from "../../../sandbox/qemu/options.ts";
import { runHostTool } from "./disk.ts";

export interface TestImage {
  readonly iso: string;
  /** The directory with vmlinuz, initrd, initrd-net, root.squashfs and boot.ipxe. */
  readonly pxe: string;
}

const repository = join(import.meta.dir, "../../..");
const images = join(repository, "out/vm-image");

/** The options that all test images and their upgrade bundles share. CORIUM_VM_BACKPORTS=1 selects the newer kernel. */
export const TEST_IMAGE_OPTIONS: readonly string[] = [
  "--k0s=sim",
  "--dev-shell",
  ...(process.env["CORIUM_VM_BACKPORTS"] === "1" ? ["--backports"] : []),
];

export const locateImageFiles = (directory: string): TestImage => {
  const iso = readdirSync(directory)
    .filter((name) => name.endsWith(".iso"))
    .toSorted((a, b) => statSync(join(directory, b)).mtimeMs - statSync(join(directory, a)).mtimeMs)[0];
  if (iso === undefined) throw new Error(`there is no ISO in ${directory}`);
  return { iso: join(directory, iso), pxe: join(directory, "pxe") };
};

/** Builds a test image in the directory, with more options for `iso/build.ts`. */
export async function buildImageInto(directory: string, options: readonly string[]): Promise<TestImage> {
  const script = join(repository, "iso/build.ts");
  await runHostTool([process.execPath, script, ...TEST_IMAGE_OPTIONS, "--out", directory, ...options]);
  return locateImageFiles(directory);
}

/**
 * Builds the test image; build stages are cached by their inputs. The runner builds it once and passes its directory in
 * CORIUM_VM_IMAGE.
 */
export async function buildTestImage(
  document?: string,
  kernelArguments?: string,
  buildOptions: readonly string[] = [],
): Promise<TestImage> {
  const baked = `${document ?? ""}${kernelArguments ?? ""}${buildOptions.join(" ")}`;
  const key = baked === "" ? "plain" : createHash("sha256").update(baked).digest("hex").slice(0, 12);
  const directory = join(images, key);
  mkdirSync(directory, { recursive: true });
  const options: string[] = [];
  if (document !== undefined) {
    writeFileSync(join(directory, "config.yaml"), document);
    options.push("--config", join(directory, "config.yaml"));
  }
  if (kernelArguments !== undefined) options.push("--args", kernelArguments);
  return await buildImageInto(directory, [...options, ...buildOptions]);
}

/** Returns the runner's prebuilt image, or builds one. If a document is given, it is baked into the boot media. */
export async function getTestImage(document?: string): Promise<TestImage> {
  const directory = process.env["CORIUM_VM_IMAGE"];
  if (directory !== undefined && document === undefined) return locateImageFiles(directory);
  return await buildTestImage(document);
}

/** Returns an earlier release's image if CORIUM_VM_EARLIER_IMAGE names its build directory. */
export function findEarlierReleaseImage(): TestImage | undefined {
  const directory = process.env["CORIUM_VM_EARLIER_IMAGE"];
  return directory === undefined ? undefined : locateImageFiles(directory);
}

/** The metadata that the build records for an image in image.json. The boot files repeat the same values. */
export interface TestImageMetadata {
  readonly architecture: Architecture;
  readonly version: string;
  readonly rootHash: string;
  readonly hashOffsetBytes: number;
  /** The SHA-256 of the root image file, which a network boot verifies. */
  readonly sha256: string;
  readonly bootFiles: string;
}

export const readTestImageMetadata = ({ pxe }: Pick<TestImage, "pxe">): TestImageMetadata =>
  JSON.parse(readFileSync(join(dirname(pxe), "image.json"), "utf8")) as TestImageMetadata;

/**
 * Returns VM options that boot the live system directly from its kernel with the ISO in the drive, which skips the
 * firmware and boot menu. `options` can add kernel arguments, and a document that acts as if it were baked into the
 * boot media.
 */
export function prepareDirectLiveBoot(
  image: TestImage,
  options: { readonly document?: string; readonly append?: string; readonly directory?: string } = {},
): Pick<VmOptions, "kernel" | "media"> {
  const script = readFileSync(join(image.pxe, "boot.ipxe"), "utf8");
  const consoles = /\|\| set consoles (.*)/.exec(script)?.[1] ?? "";
  const line = /^kernel vmlinuz initrd=initrd-net (.*) corium\.root=/m
    .exec(script)?.[1]
    ?.replace("${consoles}", consoles);
  if (line === undefined) throw new Error("boot.ipxe has no kernel line as expected");
  let initrd = join(image.pxe, "initrd");
  if (options.document !== undefined) {
    const key = createHash("sha256").update(options.document).digest("hex").slice(0, 12);
    const copy = join(dirname(image.pxe), `initrd-${key}`);
    // Another test file may be booting from this copy, so it is replaced atomically.
    const draft = `${copy}.${process.pid}`;
    copyFileSync(initrd, draft);
    // An appended archive must start at a multiple of four bytes; boot loaders pad the same way.
    const padding = (4 - (statSync(initrd).size % 4)) % 4;
    writeFileSync(draft, Buffer.concat([Buffer.alloc(padding), buildEmbeddedConfigCpio(options.document)]), {
      flag: "a",
    });
    renameSync(draft, copy);
    initrd = copy;
  }
  return {
    kernel: {
      path: join(image.pxe, "vmlinuz"),
      initrd,
      append: `${line} ${DISABLE_ASLR_ARGUMENT} ${options.append ?? ""}`.trim(),
    },
    media: [{ path: image.iso }],
  };
}
