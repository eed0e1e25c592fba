/**
 * Builds the root image: a squashfs of the tree with `corium` and k0s, its chunk list, and a dm-verity hash tree over
 * both.
 */
import {
  appendFileSync,
  chmodSync,
  copyFileSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { buildChunkListTrailer } from "../../lib/bundle/chunks.ts";
import { copyAddedFiles, copyTreeIntoRootfs, listFileModes } from "./copy-tree.ts";
import type { K0sArtifact } from "./k0s.ts";
import { runCachedStage, hashDirectoryTrees, computeCacheKey, runBuildTool, sha256File } from "./run.ts";
import type { RootfsArtifact } from "./rootfs.ts";
import { packRootTree } from "./squashfs.ts";
import { DEV_SHELL_FILES } from "./dev-shell-files.ts";

export interface RootImage {
  readonly key: string;
  /** The file that holds both the squashfs and the hash tree. */
  readonly file: string;
  readonly sha256: string;
  readonly rootHash: string;
  /** The offset of the verity superblock, which equals the size of the squashfs plus its chunk list. */
  readonly hashOffsetBytes: number;
}

export interface RootImageOptions {
  readonly cache: string;
  readonly work: string;
  readonly version: string;
  readonly epoch: number;
  /** The path of the compiled program. It also serves as `cctl`, through a symlink. */
  readonly binary: string;
  /** A directory with `usr/bin/k0s` and related files, which is copied over the root. */
  readonly k0s: string;
  readonly k0sName: K0sArtifact["name"];
  /** The files that identify the release and the keys it trusts, by path. */
  readonly releaseFiles: Readonly<Record<string, string>>;
  /** A directory with the boot loader and keys of an image with the owner's Secure Boot keys. */
  readonly verifiedBoot?: string;
  /** An extra directory that is copied over the root last. */
  readonly added?: string;
  readonly hasDevShell: boolean;
  readonly zstdLevel: number;
}

const K0S_VARIANT = { release: "", none: "", unlocked: "k0s-unlocked", sim: "k0s-stand-in" } as const;

function osRelease(options: RootImageOptions): string {
  const variant = [options.hasDevShell ? "dev-shell" : "", K0S_VARIANT[options.k0sName]].filter(Boolean);
  return [
    'NAME="Corium"',
    "ID=corium",
    "ID_LIKE=debian",
    `VERSION_ID="${options.version}"`,
    `PRETTY_NAME="Corium ${options.version}"`,
    `IMAGE_VERSION="${options.version}"`,
    ...(variant.length > 0 ? [`VARIANT_ID="${variant.join("-")}"`] : []),
    "",
  ].join("\n");
}

function replaceFile(root: string, path: string, content: string): void {
  // The tree may consist of hard links into the cache, so replace an existing file instead of writing into it.
  rmSync(join(root, path), { recursive: true, force: true });
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), content);
  chmodSync(join(root, path), 0o644);
}

const filesOfRelease = (options: RootImageOptions): Readonly<Record<string, string>> => ({
  "/usr/lib/os-release": osRelease(options),
  ...options.releaseFiles,
});

/** Writes the contents of the root image to the directory `root`. With `link`, most files are hard links into the cache. */
export function assembleRootTree(
  rootfs: RootfsArtifact,
  options: RootImageOptions,
  root: string,
  method: "link" | "copy" = "link",
): void {
  rmSync(root, { recursive: true, force: true });
  mkdirSync(dirname(root), { recursive: true });
  runBuildTool(["cp", method === "link" ? "-al" : "-a", rootfs.directory, root]);
  copyTreeIntoRootfs(root, options.k0s);
  if (options.verifiedBoot !== undefined) copyTreeIntoRootfs(root, options.verifiedBoot);
  copyFileSync(options.binary, join(root, "usr/bin/corium"));
  chmodSync(join(root, "usr/bin/corium"), 0o755);
  symlinkSync("corium", join(root, "usr/bin/cctl"));
  for (const [path, text] of Object.entries(filesOfRelease(options))) replaceFile(root, path, text);
  // systemd advances the clock at boot to at least this file's modification time.
  replaceFile(root, "usr/lib/clock-epoch", "");
  if (options.hasDevShell) {
    for (const [path, text] of Object.entries(DEV_SHELL_FILES)) replaceFile(root, `usr/lib/systemd/${path}`, text);
    mkdirSync(join(root, "usr/lib/systemd/system/sysinit.target.wants"), { recursive: true });
    symlinkSync(
      "../corium-dev-shell.service",
      join(root, "usr/lib/systemd/system/sysinit.target.wants/corium-dev-shell.service"),
    );
  }
  if (options.added !== undefined) copyAddedFiles(root, options.added);
}

export function buildRootImage(rootfs: RootfsArtifact, options: RootImageOptions): RootImage {
  const key = computeCacheKey({
    rootfs: rootfs.key,
    binary: sha256File(options.binary),
    k0s: hashDirectoryTrees([options.k0s]),
    k0sName: options.k0sName,
    version: options.version,
    releaseFiles: options.releaseFiles,
    verifiedBoot: options.verifiedBoot && hashDirectoryTrees([options.verifiedBoot]),
    added: options.added && [hashDirectoryTrees([options.added]), listFileModes(options.added)],
    epoch: options.epoch,
    shell: options.hasDevShell && DEV_SHELL_FILES,
    level: options.zstdLevel,
    recipe: hashDirectoryTrees(
      ["image.ts", "squashfs.ts", "../../lib/bundle/chunks.ts"].map((file) => join(import.meta.dir, file)),
    ),
  });
  const directory = runCachedStage(
    options.cache,
    "image",
    key,
    (target) => {
      mkdirSync(target);
      const root = join(options.work, "image-root");
      assembleRootTree(rootfs, options, root, "copy");
      const image = join(target, "root.img");
      packRootTree(root, image, { ...options, changing: ["/usr/bin/corium", ...Object.keys(filesOfRelease(options))] });
      runBuildTool(["rm", "-rf", root]);
      appendFileSync(image, buildChunkListTrailer(readFileSync(image)));
      const hashOffsetBytes = statSync(image).size;
      const output = runBuildTool([
        "veritysetup",
        "format",
        image,
        image,
        `--hash-offset=${hashOffsetBytes}`,
        `--data-blocks=${hashOffsetBytes / 4096}`,
        "--data-block-size=4096",
        "--hash-block-size=4096",
        "--hash=sha256",
        "--salt=-",
        // A fixed UUID makes two builds of the same tree byte-identical.
        "--uuid=c0000000-0000-4000-8000-000000000001",
      ]);
      const rootHash = /^Root hash:\s+([0-9a-f]{64})$/m.exec(output)?.[1];
      if (rootHash === undefined) throw new Error(`veritysetup printed no root hash:\n${output}`);
      writeFileSync(
        join(target, "image.json"),
        JSON.stringify({ rootHash, hashOffsetBytes, sha256: sha256File(image) }),
      );
    },
    3,
  );
  const imageInfo = JSON.parse(readFileSync(join(directory, "image.json"), "utf8")) as Omit<RootImage, "key" | "file">;
  return { key, file: join(directory, "root.img"), ...imageInfo };
}
