/** Implements `./dev release`. docs/development/releasing.md lists the files that it builds. */
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { MAX_INDEX_DAYS, listBundles, writeSignedReleaseIndex } from "../../publish.ts";
import { BUILD_UMASK, BuildError, logBuildProgress, runBuildTool } from "../run.ts";
import { type BundleSigningKeyPair, resolveUpgradeBundleSigning } from "../signing.ts";
import { chownToSudoUser } from "../sudo-user.ts";
import { writeBillOfMaterials } from "./bill-of-materials.ts";
import { writeDiskImages } from "./disk-images.ts";
import { readBuiltImage, writeSignedChecksums, writeTarball } from "./files.ts";
import { RELEASE_USAGE, type ReleaseOptions, parseReleaseOptions } from "./options.ts";

const repository = join(import.meta.dir, "../../..");

/** Runs another build script, which prints its own progress and errors. */
function runScript(script: string, args: readonly string[]): void {
  const { success } = Bun.spawnSync([process.execPath, join(repository, script), ...args], {
    stdio: ["ignore", "inherit", "inherit"],
  });
  if (!success) throw new BuildError(`${script} failed; nothing was released`);
}

function writeIndex(directory: string, { key, certificate }: BundleSigningKeyPair, previous?: string): string {
  const flags = [`--days=${MAX_INDEX_DAYS}`, `--signing-key=${key}`, `--signing-cert=${certificate}`];
  if (previous !== undefined) flags.push(`--previous=${previous}`);
  return writeSignedReleaseIndex([directory, ...flags], Date.now());
}

/** Writes the files of one architecture to `files`, and returns their version. */
function buildImageFiles(imageArgs: readonly string[], files: string, work: string): string {
  const built = join(work, "image");
  runScript("iso/build.ts", [...imageArgs, `--out=${built}`]);
  const image = readBuiltImage(built);
  const media = readdirSync(built).filter((name) => name.startsWith("corium-"));
  for (const name of media) renameSync(join(built, name), join(files, name));
  const prefix = join(files, media.find((name) => name.endsWith(".iso"))?.replace(/\.iso$/, "") ?? "");
  logBuildProgress("packing the PXE files");
  // Both architectures can then be unpacked side by side, which is how `cctl cluster apply --netboot` finds them.
  const pxe = `${image.pxe}-${image.architecture}`;
  runBuildTool(["cp", "-al", image.pxe, pxe]);
  writeTarball(`${prefix}-pxe.tar.gz`, pxe, image.epochSeconds);
  logBuildProgress("building the disk images");
  writeDiskImages(image, prefix, work);
  logBuildProgress("writing the SBOM and the license notices");
  writeBillOfMaterials(image, prefix, work);
  rmSync(work, { recursive: true });
  return image.version;
}

/** Returns the version of the files that it has written to `files`. */
function buildFiles(options: ReleaseOptions, signer: BundleSigningKeyPair, files: string, work: string): string {
  const [version = ""] = [...options.imageArgs].map(([architecture, args]) => {
    logBuildProgress(`building the image for ${architecture}`);
    return buildImageFiles(args, files, join(work, architecture));
  });
  const packages = join(work, "cctl");
  runScript("cctl/packaging/package.main.ts", [...(options.isRehearsal ? [] : ["--release"]), `--out=${packages}`]);
  for (const name of readdirSync(packages).filter((each) => each !== "SHA256SUMS")) {
    // The version is added to the names that lack it, so that the -dev suffix marks these files in a rehearsal.
    const versioned = name === "LICENSES" ? `cctl-${version}-LICENSES` : name.replace(/^cctl-/, `cctl-${version}-`);
    renameSync(join(packages, name), join(files, versioned));
  }
  copyFileSync(join(repository, "CHANGELOG.md"), join(files, "CHANGELOG.md"));
  process.stdout.write(writeIndex(files, signer, options.previous).replace(`${files}/`, ""));
  writeSignedChecksums(files, signer);
  return version;
}

function release(options: ReleaseOptions): void {
  const out = resolve(options.out ?? join(repository, "out/release"));
  if (existsSync(out) && readdirSync(out).length > 0)
    throw new BuildError(`${out} is not empty; remove it, or pass another directory with --out`);
  const isRelease = !options.isRehearsal;
  const directory = join(repository, "out/signing");
  const { signer } = resolveUpgradeBundleSigning({ ...options, keyring: undefined, isRelease, directory });
  if (signer === undefined) throw new Error("the options allow no release without a signer");
  if (isRelease && runBuildTool(["git", "status", "--porcelain"], { cwd: repository }) !== "")
    throw new BuildError("the checkout has uncommitted changes, so nobody could reproduce this release");
  if (options.previous !== undefined && listBundles(options.previous).length === 0)
    throw new BuildError(`--previous ${options.previous} has no bundles; pass the directory of the last release`);
  if (isRelease && options.previous === undefined)
    logBuildProgress("warning: without --previous, the index has no steps for nodes that run older releases");
  mkdirSync(dirname(out), { recursive: true });
  process.umask(BUILD_UMASK);
  // The files appear together and at the end, so that a failed run leaves nothing that looks like a release.
  const work = mkdtempSync(`${out}.partial-`);
  try {
    const files = join(work, "files");
    mkdirSync(files);
    // The index is the last step that could refuse the key, so it is tried before the long ones.
    writeIndex(files, signer);
    const version = buildFiles(options, signer, files, work);
    renameSync(files, out);
    chownToSudoUser([out], { isRecursive: true });
    const kind = isRelease ? "release" : "rehearsal (a development build; do not publish it)";
    logBuildProgress(`${out} has the ${readdirSync(out).length} files of the ${kind}, version ${version}`);
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

try {
  const options = parseReleaseOptions(process.argv.slice(2));
  if (options === undefined) process.stdout.write(RELEASE_USAGE);
  else release(options);
} catch (error) {
  if (!(error instanceof BuildError || (error instanceof Error && "syscall" in error))) throw error;
  process.stderr.write(`release: ${error.message}\n`);
  process.exitCode = 1;
}
