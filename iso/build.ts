/**
 * `bun iso/build.ts` builds the ISO, the PXE files and the upgrade bundle in out/ from Debian packages, our file tree,
 * `corium` and k0s. Every stage is cached by a hash of its inputs, so a change to the program alone rebuilds only the
 * squashfs and the artifacts that contain it.
 */
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { lte, valid } from "semver";
import { RENDER_VERSION } from "../apply/render-version.ts";
import { listUnsignableKernelArgs, selectPersistentKernelArguments } from "../boot/slot-args.ts";
import { checkImageNetworkArgs } from "./build/network-args.ts";
import { formatRecoveryKeyWarning, waitsForRecoveryKey } from "../cctl/media/iso-summary.ts";
import { parseDocument } from "../config/load.ts";
import { raucCompatibleOf, type ImageRelease } from "../lib/bundle/model.ts";
import { ARCHITECTURES, HOST_ARCHITECTURE } from "../lib/core/architecture.ts";
import { MIGRATIONS } from "../state/migrations/list.ts";
import { listTargetFlags } from "./build/bun-runtime.ts";
import { buildUpgradeBundle, renderManifestAndRaucFiles } from "./build/bundle.ts";
import { canRunProgramsOf, parseArchitectureOption, runWithEmulation } from "./build/emulation.ts";
import { resolveUpgradeBundleSigning } from "./build/signing.ts";
import { buildDebianBase } from "./build/base.ts";
import { assembleRootTree, type RootImageOptions, buildRootImage } from "./build/image.ts";
import { buildBootFiles } from "./build/initrd.ts";
import { fetchIpxeLoaders } from "./build/ipxe.ts";
import {
  prepareK0sArtifact,
  getK0sArtifactVersion,
  listK0sArtifactImages,
  formatK0sSimulatorWarning,
} from "./build/k0s.ts";
import { listK0sPrograms } from "./build/k0s-programs.ts";
import { exportBootloaderFiles, buildIso, buildPxeFiles } from "./build/media.ts";
import { checkPackageLock, packageLockPathOf, updatePackageLock } from "./build/lock-file.ts";
import { findOptionRomCaWarning } from "./build/option-rom-ca.ts";
import { buildRootfs } from "./build/rootfs.ts";
import { BUILD_UMASK, BuildError, hashDirectoryTrees, runBuildTool, logBuildProgress } from "./build/run.ts";
import { readSecureBootKeys } from "./build/secure-boot-keys.ts";
import { buildVerifiedRootFiles, signBootFiles } from "./build/verified-boot.ts";
import { checkOsImageSizes } from "./image-content.ts";
import { parsePackageLock } from "./package-lock.ts";
import { resolveImageVariant } from "./variant.ts";
import { compileBinary, readBuildVersion } from "./compile.ts";
import { OLDEST_SUPPORTED_VERSION } from "../lib/core/version.ts";

const USAGE = `usage: bun iso/build.ts [OPTION…]

  --arch amd64|arm64            build for this architecture (default: this machine's)
  --k0s download|PATH|sim|none  source of k0s (default: download); sim and none are for development images only
  --k0s-version VERSION         use this k0s version, which must be listed in k0s/k0s.lock.json
  --unlocked-k0s                accept the --k0s PATH file even if its hash does not match; development images only
  --config FILE                 embed a document in the boot media
  --args ARGUMENTS              add kernel arguments for the live system: "corium.ntp=10.0.0.1 hostname=n1"
  --dev-shell                   add a root shell on ttyS1 and emulator tuning; development images only
  --release                     build a release: refuse development options and use high compression
  --version VERSION             set the version (default: from package.json, with -dev unless --release)
  --signing-key FILE            with --signing-cert FILE: sign the upgrade bundle and make the image trust the key; by default,
                                a key is generated in out/signing, but a release gets no key and no bundle
  --keyring FILE                also trust upgrade bundles signed with these certificates
  --secure-boot-keys DIR        sign the boot chain with your keys from \`./dev secure-boot-keys DIR\`; --args then sets the
                                kernel arguments of installed nodes too, and no PXE files are built
  --backports                   use the newer kernel and firmware of Debian's backports; this makes a variant
  --variant NAME                build the predefined variant gpu, or name the variant that the next three options make
  --package NAME                also install this Debian package; repeatable
  --keep-modules GLOB           keep these kernel modules, such as drivers/net/wireless/intel; repeatable
  --add DIR                     copy this directory over the root filesystem
  --update-lock                 fetch the current Debian packages and update the lock file (--k0s sim covers all of them)
  --binary FILE                 use this program instead of compiling main.ts
  --root-only                   write only the contents of the root image, to the directory root in --out
  --out DIR                     write the output to this directory (default: out, or out/ARCH for another architecture)
`;

/** The suffix admits the development builds of that release too. */
const MIN_FROM = `${OLDEST_SUPPORTED_VERSION}-dev`;
/** Set this to the version of a release that fixes a vulnerability. Older nodes then report that a fix is waiting. */
const LAST_SECURITY_FIX: string | undefined = undefined;

const repository = join(import.meta.dir, "..");

export function getBuildEpochSeconds(): number {
  const override = process.env["SOURCE_DATE_EPOCH"];
  if (override !== undefined && /^\d+$/.test(override)) return Number(override);
  // Use the day of the last commit. It stays stable during development and gives the node's clock a lower bound.
  const git = Bun.spawnSync(["git", "log", "-1", "--format=%ct"], { cwd: repository });
  const seconds = Number(git.stdout.toString().trim());
  const day = 86_400;
  return git.exitCode === 0 && seconds > 0 ? Math.floor(seconds / day) * day : 1_780_000_000;
}

/**
 * Creates a work directory named after this process ID, so that builds can run concurrently. Directories left by dead
 * builds are removed.
 */
function createWorkDirectory(parent: string): string {
  mkdirSync(parent, { recursive: true });
  for (const name of readdirSync(parent))
    if (!existsSync(`/proc/${name}`)) rmSync(join(parent, name), { recursive: true, force: true });
  const directory = join(parent, String(process.pid));
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory);
  return directory;
}

async function build(): Promise<void> {
  const { values } = parseArgs({
    options: {
      arch: { type: "string", default: HOST_ARCHITECTURE },
      k0s: { type: "string", default: "download" },
      "k0s-version": { type: "string" },
      "unlocked-k0s": { type: "boolean", default: false },
      config: { type: "string" },
      args: { type: "string" },
      "dev-shell": { type: "boolean", default: false },
      release: { type: "boolean", default: false },
      "update-lock": { type: "boolean", default: false },
      version: { type: "string" },
      "signing-key": { type: "string" },
      "signing-cert": { type: "string" },
      keyring: { type: "string" },
      "secure-boot-keys": { type: "string" },
      backports: { type: "boolean", default: false },
      variant: { type: "string" },
      package: { type: "string", multiple: true, default: [] },
      "keep-modules": { type: "string", multiple: true, default: [] },
      add: { type: "string" },
      binary: { type: "string" },
      "root-only": { type: "boolean", default: false },
      out: { type: "string" },
      help: { type: "boolean", default: false },
    },
  });
  if (values.help) return void process.stdout.write(USAGE);
  const architecture = parseArchitectureOption(values.arch);
  const { release: isRelease, backports: hasBackports } = values;
  const isForDevelopment =
    values.k0s === "sim" || values.k0s === "none" || values["unlocked-k0s"] || values["dev-shell"];
  if (isRelease && isForDevelopment) {
    throw new BuildError(
      "a release must contain the k0s from k0s/k0s.lock.json and no shell, so --release cannot be used with --k0s sim, --k0s none, --unlocked-k0s or --dev-shell",
    );
  }
  if (values.add !== undefined && statSync(values.add, { throwIfNoEntry: false })?.isDirectory() !== true)
    throw new BuildError(`--add ${values.add}: no such directory`);
  const resolved = resolveImageVariant({
    name: values.variant,
    packages: values.package,
    keptModules: values["keep-modules"],
    hasAddedFiles: values.add !== undefined,
    hasBackports,
    isRelease,
  });
  if (!resolved.ok) throw new BuildError(resolved.error.message);
  const variant = resolved.value;
  const additions = { packages: variant?.packages ?? [], keptModules: variant?.keptModules ?? [] };
  if (values["update-lock"] && additions.packages.length > 0)
    throw new BuildError("the lock file lists only the stock image, so --update-lock cannot be used with a variant");
  if (values.version !== undefined && valid(values.version) !== values.version)
    throw new BuildError(`--version ${values.version}: expected a version such as 1.2.0 or 1.2.0-rc.1`);
  if (process.getuid?.() !== 0) {
    throw new BuildError("the build must run as root to set file owners and modes; it does not mount anything");
  }
  if (values.config !== undefined && !existsSync(values.config))
    throw new BuildError(`--config ${values.config}: no such file`);
  // GRUB and iPXE interpret the arguments as script, so only safe characters are allowed.
  if (values.args !== undefined && !/^[\w =.,:/@%+[\]-]+$/.test(values.args))
    throw new BuildError(
      "--args may contain only letters, digits, spaces and = . , : / @ % + - _ [ ] because boot loaders interpret it as a script",
    );

  if (!canRunProgramsOf(architecture)) {
    process.exitCode = await runWithEmulation(architecture, [process.execPath, ...process.argv.slice(1)]);
    return;
  }

  if (architecture !== HOST_ARCHITECTURE)
    logBuildProgress(
      `building for ${architecture} with an emulator; the first build of a day takes about half an hour`,
    );
  // QEMU's default CPU for arm64 has pointer authentication, which makes Debian's programs three times slower.
  process.env["QEMU_CPU"] = ARCHITECTURES[architecture].baselineCpu;
  const subdirectory = architecture === HOST_ARCHITECTURE ? "" : architecture;
  const out = resolve(values.out ?? join(repository, "out", subdirectory));
  const cache = join(repository, "out/cache", subdirectory);
  const lockFile = join(repository, packageLockPathOf(architecture, hasBackports));
  const work = createWorkDirectory(join(repository, "out/work"));
  const epoch = getBuildEpochSeconds();
  // mksquashfs rejects this variable when its own time options are used, so it is passed only to the tools that need
  // it.
  delete process.env["SOURCE_DATE_EPOCH"];
  const version = values.version ?? (await readBuildVersion(isRelease));
  const { signer, keyring } = resolveUpgradeBundleSigning({
    key: values["signing-key"],
    certificate: values["signing-cert"],
    keyring: values.keyring,
    isRelease,
    directory: join(repository, "out/signing"),
  });
  const keys =
    values["secure-boot-keys"] === undefined ? undefined : readSecureBootKeys(resolve(values["secure-boot-keys"]));
  for (const warning of checkImageNetworkArgs(values.args ?? "")) logBuildProgress(`warning: --args: ${warning}`);
  const slotArgs = selectPersistentKernelArguments(values.args ?? "");
  const unsignable = keys === undefined ? [] : listUnsignableKernelArgs(values.args ?? "");
  if (unsignable.length > 0)
    throw new BuildError(
      `--args: remove ${unsignable.join(", ")}; with --secure-boot-keys, an argument that node.kernelArgs would refuse could let anyone with the ISO unlock your nodes`,
    );
  const baked = values.config === undefined ? undefined : readFileSync(values.config, "utf8");
  const document = baked && parseDocument(baked, { file: "--config", nowMs: Date.now() }).document;
  if (document && waitsForRecoveryKey(document)) logBuildProgress(formatRecoveryKeyWarning(document));
  for (const directory of [out, cache]) mkdirSync(directory, { recursive: true });
  // The modes in the image must not depend on the caller's umask. That umask still protects the directories above, and
  // the files that are written to `out`, because they can contain a document or added files with secrets.
  const callerUmask = process.umask(BUILD_UMASK);
  const restrictOutput = (path: string): void => chmodSync(path, statSync(path).mode & ~callerUmask);

  const k0s = prepareK0sArtifact({
    architecture,
    source: values.k0s,
    repository,
    cache,
    work,
    takesUnlocked: values["unlocked-k0s"],
    ...(values["k0s-version"] !== undefined && { version: values["k0s-version"] }),
  });
  let binary = values.binary;
  if (binary === undefined) {
    binary = join(work, "corium");
    logBuildProgress("corium: compiling");
    const flags =
      architecture === HOST_ARCHITECTURE ? [] : listTargetFlags(`linux-${ARCHITECTURES[architecture].runtime}`);
    compileBinary(join(repository, "main.ts"), binary, version, flags);
  }
  const nowMs = Date.now();
  const refresh = {
    lockHash: hashDirectoryTrees([lockFile]),
    isForced: values["update-lock"],
    nowMs,
    // `./dev test` sets this variable to the time at which it started, in seconds.
    runStartedMs: Number(process.env["DEV_TEST_STARTED"]) * 1000 || nowMs,
  };
  const base = buildDebianBase(
    { cache, work },
    { architecture, hasBackports, hasSimulator: k0s.name === "sim", addedPackages: additions.packages, epoch, refresh },
  );
  const boot = buildBootFiles(base, { repository, cache, work, epoch });
  // Builds with and without backports share iPXE, so it follows only one of their lock files.
  const stockLockHash = hashDirectoryTrees([join(repository, packageLockPathOf(architecture))]);
  const ipxe = fetchIpxeLoaders({ cache, work }, { ...refresh, lockHash: stockLockHash });
  const listing = join(work, "packages");
  const packages = [join(boot.directory, "packages"), ipxe.listing].map((path) => readFileSync(path, "utf8"));
  writeFileSync(listing, parsePackageLock(packages.join("")).toSorted().join("\n"));
  if (values["update-lock"]) updatePackageLock(lockFile, listing);
  else checkPackageLock(lockFile, listing, { isRelease, hasAddedPackages: additions.packages.length > 0 });
  const rootfs = buildRootfs(base, boot, { repository, cache, additions });
  const release: ImageRelease = {
    version,
    minFrom: MIN_FROM,
    // A development build's version sorts before its release. In a release, the index refuses such a mark.
    lastSecurityFix:
      LAST_SECURITY_FIX && (isRelease || lte(LAST_SECURITY_FIX, version)) ? LAST_SECURITY_FIX : undefined,
    architecture,
    compatible: raucCompatibleOf(architecture, isRelease, keys?.id),
    k0sVersion: getK0sArtifactVersion(k0s, values["k0s-version"]),
    k0sImages: listK0sArtifactImages(k0s),
    renderVersion: RENDER_VERSION,
    stateSchema: MIGRATIONS.length,
    ...(variant !== undefined && { variant: variant.name }),
    ...(keys !== undefined && { signedKernelArgs: slotArgs }),
  };
  const verifiedBoot = keys && { keys, boot, cache, work };
  const contents: RootImageOptions = {
    cache,
    work,
    version,
    epoch,
    binary,
    k0s: k0s.tree,
    k0sName: k0s.name,
    releaseFiles: renderManifestAndRaucFiles(release, keyring),
    ...(verifiedBoot && { verifiedBoot: buildVerifiedRootFiles(verifiedBoot) }),
    ...(values.add !== undefined && { added: resolve(values.add) }),
    hasDevShell: values["dev-shell"],
    zstdLevel: isRelease ? 19 : 3,
  };
  if (values["root-only"]) {
    assembleRootTree(rootfs, contents, join(out, "root"));
    runBuildTool(["rm", "-rf", work]);
    return logBuildProgress(join(out, "root"));
  }
  const image = buildRootImage(rootfs, contents);
  const verified =
    verifiedBoot &&
    signBootFiles(verifiedBoot, { ...image, version, args: slotArgs }, { args: values.args ?? "", baked });
  const media = {
    repository,
    cache,
    work,
    version,
    epoch,
    ...(baked !== undefined && { baked }),
    ...(verified && { verified }),
    ...(values.args !== undefined && { args: values.args }),
  };
  const iso = join(out, `corium-${version}${variant === undefined ? "" : `-${variant.name}`}-${architecture}.iso`);
  const bundle = iso.replace(/iso$/, "raucb");
  // The bundle comes first, so that no boot media are written for an image that would refuse its own upgrades.
  const signatures = verified?.signatures ?? [];
  if (signer !== undefined)
    buildUpgradeBundle(boot, image, bundle, { cache, work, epoch, release, signer, rootfs, signatures });
  buildIso(boot, image, iso, media);
  if (k0s.name === "sim" || k0s.name === "none") {
    const problems = checkOsImageSizes({ rootBytes: Bun.file(image.file).size, isoBytes: Bun.file(iso).size });
    if (problems.length > 0 && variant === undefined) throw new BuildError(problems.join("\n"));
    for (const problem of problems) logBuildProgress(`warning: ${problem}`);
  }
  // iPXE verifies no signatures, and the files of an earlier build must not pass for this one's.
  if (verified === undefined) buildPxeFiles({ boot, image, ipxe }, join(out, "pxe"), media);
  else rmSync(join(out, "pxe"), { recursive: true, force: true });
  for (const path of [iso, bundle, join(out, "pxe")].filter((each) => existsSync(each))) restrictOutput(path);
  const { file, rootHash, hashOffsetBytes, sha256 } = image;
  const imageInfo = {
    architecture,
    version,
    rootHash,
    hashOffsetBytes,
    sha256,
    rootBytes: Bun.file(file).size,
    epochSeconds: epoch,
    // The SBOM is written later, where no emulator may be available to run this k0s.
    k0sPrograms: k0s.name === "sim" || k0s.name === "none" ? [] : listK0sPrograms(join(k0s.tree, "usr/bin/k0s"), work),
    bootFiles: exportBootloaderFiles(boot, join(out, "boot")),
  };
  const records = [join(boot.directory, "package-records"), ipxe.record].map((path) => readFileSync(path, "utf8"));
  writeFileSync(join(out, "package-records"), records.join("\n"));
  await Bun.write(join(out, "image.json"), `${JSON.stringify(imageInfo, null, 2)}\n`);
  runBuildTool(["rm", "-rf", work]);
  const mebibytes = (path: string): string => `${(Bun.file(path).size / 1024 / 1024).toFixed(0)} MiB`;
  logBuildProgress(
    `root image ${mebibytes(image.file)}, initramfs ${mebibytes(join(boot.directory, "initrd"))}, ISO ${mebibytes(iso)}`,
  );
  logBuildProgress(
    verified === undefined ? `${iso}, ${join(out, "pxe")}/` : `${iso}, signed with your Secure Boot keys`,
  );
  logBuildProgress(signer === undefined ? "no upgrade bundle was built; pass --signing-key to build one" : bundle);
  if (keyring === "")
    logBuildProgress(
      "this image trusts no signing key, so its nodes cannot install upgrade bundles and must be renewed from an ISO",
    );
  if (variant !== undefined) logBuildProgress(`this image is the variant ${variant.name}`);
  if (k0s.name === "sim") process.stdout.write(`${formatK0sSimulatorWarning()}\n`);
  if (k0s.name === "unlocked")
    logBuildProgress(`this image contains a k0s binary that is NOT listed in k0s/k0s.lock.json: ${values.k0s}`);
  if (k0s.name === "none") logBuildProgress("this image does not contain k0s");
  if (values["dev-shell"]) logBuildProgress("this image has a ROOT SHELL on ttyS1: for tests only");
  const optionRomWarning = keys && findOptionRomCaWarning(keys.directory);
  if (optionRomWarning !== undefined) logBuildProgress(optionRomWarning);
}

if (import.meta.main) {
  try {
    await build();
  } catch (error) {
    const isUsageError = error instanceof Error && "code" in error && String(error.code).startsWith("ERR_PARSE_ARGS");
    if (!(error instanceof BuildError || isUsageError)) throw error;
    process.stderr.write(`build: ${error.message}\n${isUsageError ? `\n${USAGE}` : ""}`);
    process.exitCode = 1;
  }
}
