/** Builds what an image with the owner's Secure Boot keys has in addition (docs/adr/0204-verified-boot.md). */
import { X509Certificate } from "node:crypto";
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type SlotEnv, encodeSlotEnv } from "../../boot/bootenv.ts";
import { efiProgramNamesOf } from "../../boot/loader-files.ts";
import { SIGNED_SLOT_FILES } from "../../boot/slot-files.ts";
import { findPemCertificates } from "../../lib/bundle/signer-chain.ts";
import { ARCHITECTURES } from "../../lib/core/architecture.ts";
import { buildEmbeddedConfigCpio } from "../baked.ts";
import { VERIFIED_EARLY_GRUB_CONFIG, renderInstalledGrubConfig } from "../grub-installed.ts";
import { renderMediaGrubConfig } from "../grub-media.ts";
import { GRUB_VERIFIED_MODULES, VERIFIED_BUILT_IN_COMMANDS } from "../grub.ts";
import { GRUB_TOOLS_DIRECTORY, runInChroot } from "./base.ts";
import type { BootFilesArtifact } from "./initrd.ts";
import { BuildError, computeCacheKey, hashDirectoryTrees, runBuildTool, runCachedStage } from "./run.ts";
import { type SecureBootKeys, signForFirmware, signForGrub, writeEnrollmentFiles } from "./secure-boot-keys.ts";

export interface VerifiedBootOptions {
  readonly keys: SecureBootKeys;
  readonly boot: BootFilesArtifact;
  readonly cache: string;
  readonly work: string;
}

/** Builds a GRUB that contains its scripts and the owner's public key, and signs it. `scripts` must have `grub.cfg`. */
function buildSignedGrub(
  { keys, boot, work }: VerifiedBootOptions,
  scripts: Readonly<Record<string, string>>,
  output: string,
): void {
  const root = join(work, "grub-root");
  cpSync(join(boot.directory, GRUB_TOOLS_DIRECTORY), root, { recursive: true });
  for (const [name, text] of Object.entries(scripts)) writeFileSync(join(root, name), text);
  writeFileSync(join(root, "key.pgp"), keys.grubPublicKey);
  writeFileSync(join(root, "built-in.cfg"), VERIFIED_BUILT_IN_COMMANDS);
  const archive = ["--create", "--file=memdisk.tar", "--mtime=@0", "--mode=644", ...Object.keys(scripts)];
  runBuildTool(["tar", ...archive], { cwd: root });
  // Without shim, GRUB would refuse every kernel unless its shim verifier is left out. The public key takes its place.
  const verification = ["--disable-shim-lock", "--pubkey=/key.pgp", "--config=/built-in.cfg"];
  const image = [
    "-O",
    ARCHITECTURES[boot.architecture].grubEfiPlatform,
    "-m",
    "/memdisk.tar",
    "-p",
    "(memdisk)",
    "-o",
    "/grub.efi",
  ];
  runInChroot(root, ["grub-mkimage", ...verification, ...image, ...GRUB_VERIFIED_MODULES]);
  signForFirmware(keys, join(root, "grub.efi"), output);
  rmSync(root, { recursive: true });
}

/** Returns the Microsoft CAs that sign Debian's shim. Older option ROMs have the same signer. */
function extractOptionRomAuthorities({ boot, work }: VerifiedBootOptions): readonly Uint8Array[] {
  const shim = join(boot.directory, efiProgramNamesOf(boot.architecture).shim);
  const signature = join(work, "shim.p7");
  const count = runBuildTool(["sbverify", "--list", shim]).match(/^signature \d+$/gm)?.length ?? 0;
  const authorities = Array.from({ length: count }).flatMap((_, index) => {
    runBuildTool(["sbattach", "--signum", String(index + 1), "--detach", signature, shim]);
    const pems = runBuildTool(["openssl", "pkcs7", "-inform", "DER", "-in", signature, "-print_certs"]);
    return findPemCertificates(pems)
      .map((pem) => new X509Certificate(pem))
      .filter(({ subject }) => /^CN=Microsoft .*UEFI CA \d+$/m.test(subject));
  });
  if (authorities.length === 0) throw new BuildError("the signatures of Debian's shim contain no Microsoft UEFI CA");
  return authorities.map(({ raw }) => raw);
}

/**
 * Returns a tree to copy over the root filesystem. Its GRUB takes the place of shim as the program that the firmware
 * starts from an installed disk.
 */
export function buildVerifiedRootFiles(options: VerifiedBootOptions): string {
  const { keys, boot, cache } = options;
  const scripts = {
    "grub.cfg": VERIFIED_EARLY_GRUB_CONFIG,
    "installed.cfg": renderInstalledGrubConfig(boot.architecture, { isVerified: true }),
  };
  const sources = [keys.directory, import.meta.path, join(import.meta.dir, "secure-boot-keys.ts")];
  const key = computeCacheKey({
    boot: boot.key,
    scripts,
    GRUB_VERIFIED_MODULES,
    VERIFIED_BUILT_IN_COMMANDS,
    recipe: hashDirectoryTrees(sources),
  });
  return runCachedStage(cache, "verified", key, (target) => {
    const directory = join(target, "usr/share/corium/boot");
    mkdirSync(directory, { recursive: true });
    buildSignedGrub(options, scripts, join(directory, efiProgramNamesOf(boot.architecture).shim));
    writeEnrollmentFiles(keys, extractOptionRomAuthorities(options), join(directory, "keys"));
    runBuildTool(["chmod", "-R", "u=rwX,go=rX", target]);
  });
}

export interface VerifiedBootFiles {
  /** The signatures of a slot's files, and of the embedded document if there is one. */
  readonly signatures: readonly string[];
  /** The GRUB of the ISO. */
  readonly mediaLoader: string;
}

/**
 * Signs the files that GRUB loads, and builds the GRUB of the ISO. `slot.env` and that GRUB contain the root hash, so this
 * runs after the root image is built.
 */
export function signBootFiles(
  options: VerifiedBootOptions,
  slot: SlotEnv,
  media: { readonly args: string; readonly baked: string | undefined },
): VerifiedBootFiles {
  const directory = join(options.work, "signed");
  mkdirSync(directory);
  const contents = new Map<string, Uint8Array>(
    SIGNED_SLOT_FILES.map((name) => [
      name,
      name === "slot.env" ? encodeSlotEnv(slot) : readFileSync(join(options.boot.directory, name)),
    ]),
  );
  if (media.baked !== undefined) contents.set("baked.img", buildEmbeddedConfigCpio(media.baked));
  for (const [name, bytes] of contents) writeFileSync(join(directory, name), bytes);
  const files = [...contents.keys()].map((name) => join(directory, name));
  signForGrub(options.keys, files);
  const { architecture } = options.boot;
  const scripts = {
    "grub.cfg": renderMediaGrubConfig({ ...slot, architecture }, { args: media.args }),
    "installed.cfg": renderInstalledGrubConfig(architecture, { isVerified: true }),
  };
  const mediaLoader = join(directory, "media-loader.efi");
  buildSignedGrub(options, scripts, mediaLoader);
  return { signatures: files.map((file) => `${file}.sig`), mediaLoader };
}
