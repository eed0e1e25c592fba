/**
 * Provides k0s for the image: a verified download or a verified local file. Development builds may also use an
 * unverified file or the simulator.
 */
import { chmodSync, copyFileSync, existsSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { k0sVersionLock } from "../../k0s/lock.ts";
import type { Architecture } from "../../lib/core/architecture.ts";
import { downloadVerifiedFile } from "./download.ts";
import { readElfArchitecture } from "./elf.ts";
import { BuildError, runCachedStage, hashDirectoryTrees, computeCacheKey, runBuildTool, sha256File } from "./run.ts";

export interface K0sArtifact {
  /** The directory to copy over the root. */
  readonly tree: string;
  readonly name: "release" | "unlocked" | "sim" | "none";
}

const RELEASES = "https://github.com/k0sproject/k0s/releases/download";

interface K0sOptions {
  readonly architecture: Architecture;
  /** `download`, `sim`, `none` (development only) or a path. */
  readonly source: string;
  readonly version?: string;
  /** Accepts a file that is not listed in k0s/k0s.lock.json. For development only. */
  readonly takesUnlocked?: boolean;
  /** The download fails if the server sends nothing for this long. */
  readonly stallSeconds?: number | undefined;
  /** The base URL of the releases, with one directory per version. */
  readonly releases?: string;
  readonly repository: string;
  readonly cache: string;
  readonly work: string;
}

function lockedHash(version: string, architecture: Architecture): string {
  const hash = k0sVersionLock.versions[version]?.[architecture];
  if (hash === undefined) throw new BuildError(`k0s ${version} for ${architecture} is not in k0s/k0s.lock.json`);
  return hash;
}

function installBinary(file: string, directory: string): void {
  mkdirSync(join(directory, "usr/bin"), { recursive: true });
  copyFileSync(file, join(directory, "usr/bin/k0s"));
  chmodSync(join(directory, "usr/bin/k0s"), 0o755);
}

function download(
  file: string,
  version: string,
  { architecture, releases = RELEASES, stallSeconds }: K0sOptions,
): void {
  const name = encodeURIComponent(version);
  const url = `${releases}/${name}/k0s-${name}-${architecture}`;
  try {
    downloadVerifiedFile({ url, file, sha256: lockedHash(version, architecture), stallSeconds });
  } catch (error) {
    if (!(error instanceof BuildError)) throw error;
    throw new BuildError(
      `k0s ${version}: ${error.message}\npass a local file with --k0s PATH, or build a development image with --k0s sim`,
    );
  }
}

/** Returns the version in the form that `k0s version` prints. */
export function getK0sArtifactVersion({ name, tree }: K0sArtifact, version = k0sVersionLock.default): string {
  if (name === "unlocked") return runBuildTool([join(tree, "usr/bin/k0s"), "version"]).trim();
  return { release: version, sim: `${k0sVersionLock.default}-sim`, none: "none" }[name];
}

/** Asks k0s for every image that it can use. The default configuration keeps the build host's k0s.yaml out of it. */
export function listK0sImages(binary: string): readonly string[] {
  const output = runBuildTool([binary, "airgap", "list-images", "--all", "--config", "-"], {
    input: "apiVersion: k0s.k0sproject.io/v1beta1\nkind: ClusterConfig\n",
    env: { K0S_SIM_BUN: process.execPath },
  });
  const images = output.split("\n").filter((line) => line !== "");
  if (images.length === 0 || !images.every((image) => /^\S+\/\S+:\S+$/.test(image)))
    throw new BuildError(`expected one image per line from ${binary} airgap list-images, got: ${output.trim()}`);
  return images;
}

export const listK0sArtifactImages = ({ name, tree }: K0sArtifact): readonly string[] =>
  name === "none" ? [] : listK0sImages(join(tree, "usr/bin/k0s"));

export function formatK0sSimulatorWarning(): string {
  const line = "*".repeat(78);
  return [
    line,
    "**  THIS IMAGE CONTAINS A k0s SIMULATOR. It imitates k0s but runs no workloads.",
    "**  For testing and evaluation only; `k0s version` ends in -sim.",
    line,
  ].join("\n");
}

/**
 * Returns the requested k0s, or throws a BuildError if it is unavailable. The caller decides whether to fall back to
 * the simulator.
 */
export function prepareK0sArtifact(options: K0sOptions): K0sArtifact {
  const { architecture, repository, cache, work, source } = options;
  const version = options.version ?? k0sVersionLock.default;
  if (source === "none") {
    const tree = join(work, "k0s-none");
    mkdirSync(tree, { recursive: true });
    return { tree, name: "none" };
  }
  if (source === "sim") {
    const builder = join(repository, "test/qemu/k0s-sim/build.ts");
    if (!existsSync(builder)) throw new BuildError("the k0s simulator (test/qemu/k0s-sim/build.ts) was not found");
    const sources = [join(repository, "test/qemu/k0s-sim"), join(repository, "bun.lock")];
    const tree = runCachedStage(
      cache,
      "k0s-sim",
      computeCacheKey({ sources: hashDirectoryTrees(sources) }),
      (target) => {
        runBuildTool([process.execPath, builder, target], { cwd: repository });
      },
    );
    return { tree, name: "sim" };
  }
  if (source === "download") {
    const hash = lockedHash(version, architecture);
    const tree = runCachedStage(cache, "k0s", computeCacheKey({ version, hash }), (target) => {
      // The file is in the cache, so that the next build can resume an interrupted download.
      const file = join(cache, `.download-k0s-${hash.slice(0, 16)}`);
      download(file, version, options);
      installBinary(file, target);
      rmSync(file, { force: true });
    });
    return { tree, name: "release" };
  }
  if (!existsSync(source)) throw new BuildError(`--k0s ${source}: no such file`);
  const builtFor = readElfArchitecture(source);
  if (builtFor !== undefined && builtFor !== architecture)
    throw new BuildError(`--k0s ${source}: this file is for ${builtFor}, but the image is for ${architecture}`);
  const hash = sha256File(source);
  const isLocked = hash === k0sVersionLock.versions[version]?.[architecture];
  if (!isLocked && options.takesUnlocked !== true)
    throw new BuildError(
      `${source} is not k0s ${version}: expected SHA-256 ${lockedHash(version, architecture)}, got ${hash}\nto use this file in a development image anyway, pass --unlocked-k0s`,
    );
  const tree = runCachedStage(cache, "k0s", computeCacheKey({ hash }), (target) => installBinary(source, target));
  return { tree, name: isLocked ? "release" : "unlocked" };
}
