/** Builds the upgrade bundle, and the files that an image needs to install one. */
import { mkdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { KERNEL_FILES } from "../../boot/slot-files.ts";
import { raucSlotLinkPath } from "../../boot/slot-links.ts";
import {
  BUNDLE_IMAGE_FILES,
  BUNDLE_KEYRING_FILE,
  type ImageRelease,
  type ReleaseMetadata,
  RELEASE_METADATA_FILE,
} from "../../lib/bundle/model.ts";
import { encodeBundleManifest } from "../../lib/bundle/parse.ts";
import { computeChunkDigests } from "../../lib/bundle/chunks.ts";
import { buildMinimalJsonSchema } from "../../config/json-schema.ts";
import { GRUB_COMPATIBLE_EXT4_OPTIONS } from "../../boot/layout.ts";
import type { RootImage } from "./image.ts";
import type { BootFilesArtifact } from "./initrd.ts";
import { hardLinkOrCopy } from "./media.ts";
import { runCachedStage, hashDirectoryTrees, computeCacheKey, runBuildTool } from "./run.ts";
import type { RootfsArtifact } from "./rootfs.ts";
import { type BundleSigningKeyPair, readCertificates } from "./signing.ts";
import { RAUC_CONFIG_FILE, verifyBundleAgainstImage } from "./verify-bundle.ts";

const MIB = 1024 * 1024;

const slotSections = (slot: "A" | "B", number: number): string => `[slot.rootfs.${number}]
device=${raucSlotLinkPath("root", slot)}
type=raw
bootname=${slot}

[slot.boot.${number}]
device=${raucSlotLinkPath("boot", slot)}
type=raw
parent=rootfs.${number}
`;

/**
 * RAUC must not activate the slot it installs. A slot has no kernel arguments until Corium writes them, and booting it
 * is a separate request.
 */
const systemConf = ({ compatible }: ImageRelease): string => `[system]
compatible=${compatible}
bootloader=custom
bundle-formats=verity
activate-installed=false
data-directory=/run/rauc/data

[keyring]
path=${BUNDLE_KEYRING_FILE}
# A node's clock may be years off.
use-bundle-signing-time=true

[handlers]
bootloader-custom-backend=/usr/lib/corium/bootstate

${slotSections("A", 0)}
${slotSections("B", 1)}`;

/** Returns the release manifest, the keyring and the RAUC configuration, keyed by their path in the image. */
export const renderManifestAndRaucFiles = (
  release: ImageRelease,
  keyring: string,
): Readonly<Record<string, string>> => ({
  [RELEASE_METADATA_FILE]: `${JSON.stringify(release, null, 2)}\n`,
  [BUNDLE_KEYRING_FILE]: keyring,
  [RAUC_CONFIG_FILE]: systemConf(release),
});

interface BundleOptions {
  readonly cache: string;
  readonly work: string;
  readonly epoch: number;
  readonly release: ImageRelease;
  readonly signer: BundleSigningKeyPair;
  readonly rootfs: RootfsArtifact;
  /** The signature files of an image with the owner's Secure Boot keys. */
  readonly signatures: readonly string[];
}

/**
 * Returns the options with which `rauc bundle` signs. The intermediate CAs go into the signature, because the keyring
 * of an earlier release may hold only the root CA. RAUC reads one certificate from each file, so they are split into
 * files in `work`.
 */
export function prepareSigningArguments({ key, certificate }: BundleSigningKeyPair, work: string): readonly string[] {
  const [, ...others] = new Set(readCertificates(certificate).map((each) => each.toString()));
  const intermediates = others.map((pem, index) => {
    const file = join(work, `intermediate-${index}.pem`);
    writeFileSync(file, pem);
    return `--intermediate=${file}`;
  });
  return [`--cert=${certificate}`, `--key=${key}`, ...intermediates];
}

/** Builds a filesystem image just large enough for the kernel, the initramfs and `slot.env`. */
function buildBootImage(boot: BootFilesArtifact, path: string, { work, epoch, signatures }: BundleOptions): void {
  const tree = join(work, "boot-tree");
  mkdirSync(tree);
  for (const name of KERNEL_FILES) hardLinkOrCopy(join(boot.directory, name), join(tree, name));
  for (const file of signatures) hardLinkOrCopy(file, join(tree, basename(file)));
  const bytes = KERNEL_FILES.reduce((sum, name) => sum + statSync(join(tree, name)).size, 0);
  writeFileSync(path, "");
  truncateSync(path, (Math.ceil(bytes / MIB) + 2) * MIB);
  runBuildTool(
    [
      "mkfs.ext4",
      "-q",
      "-F",
      ...GRUB_COMPATIBLE_EXT4_OPTIONS,
      "-N",
      "32",
      "-m",
      "0",
      "-L",
      "corium-boot",
      "-d",
      tree,
      path,
    ],
    {
      env: { E2FSPROGS_FAKE_TIME: String(epoch) },
    },
  );
}

const raucManifest = (release: ReleaseMetadata): string => `[update]
compatible=${release.compatible}
version=${release.version}
description=Corium ${release.version} with k0s ${release.k0sVersion}
build=${encodeBundleManifest({ release, documentSchema: buildMinimalJsonSchema() })}

[bundle]
format=verity

[image.rootfs]
filename=${BUNDLE_IMAGE_FILES.root}

[image.boot]
filename=${BUNDLE_IMAGE_FILES.boot}
`;

/**
 * Writes the bundle to `path`, plus two files beside it: `path.pieces` lets nodes download only the chunks they are
 * missing, and `path.json` is used for a release index.
 */
export function buildUpgradeBundle(
  boot: BootFilesArtifact,
  image: RootImage,
  path: string,
  options: BundleOptions,
): void {
  const { signer } = options;
  const key = computeCacheKey({
    image: image.key,
    boot: boot.key,
    schema: buildMinimalJsonSchema(),
    recipe: hashDirectoryTrees([signer.certificate, import.meta.path, join(import.meta.dir, "../../lib/bundle")]),
  });
  const directory = runCachedStage(options.cache, "bundle", key, (target) => {
    mkdirSync(target);
    const content = join(options.work, "bundle");
    mkdirSync(content);
    hardLinkOrCopy(image.file, join(content, BUNDLE_IMAGE_FILES.root));
    buildBootImage(boot, join(content, BUNDLE_IMAGE_FILES.boot), options);
    const release: ReleaseMetadata = {
      ...options.release,
      digest: image.rootHash,
      hashOffsetBytes: image.hashOffsetBytes,
      rootBytes: statSync(image.file).size,
      bootBytes: statSync(join(content, BUNDLE_IMAGE_FILES.boot)).size,
    };
    writeFileSync(join(content, "manifest.raucm"), raucManifest(release));
    const file = join(target, "bundle");
    // Both images are already compressed. Storing them unchanged lets a node find matching chunks in its own slot.
    const storeUncompressed = "--mksquashfs-args=-noD -no-fragments -no-sparse";
    runBuildTool([
      "rauc",
      "bundle",
      ...prepareSigningArguments(signer, options.work),
      storeUncompressed,
      content,
      file,
    ]);
    rmSync(content, { recursive: true });
    writeFileSync(`${file}.pieces`, JSON.stringify(computeChunkDigests(readFileSync(file), true)));
    writeFileSync(`${file}.json`, `${JSON.stringify(release, null, 2)}\n`);
  });
  verifyBundleAgainstImage(join(directory, "bundle"), {
    image: image.file,
    rootfs: options.rootfs.directory,
    work: options.work,
  });
  for (const suffix of ["", ".pieces", ".json"]) hardLinkOrCopy(join(directory, `bundle${suffix}`), `${path}${suffix}`);
}
