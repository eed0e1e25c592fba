/** The root image: the tree with `corium` and k0s in it as a squashfs, the list of its pieces, and the dm-verity tree over both. */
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
import { listBehind } from "../../lib/bundle/pieces.ts";
import type { K0s } from "./k0s.ts";
import { cached, hashTrees, keyOf, run, sha256File } from "./run.ts";
import type { Rootfs } from "./rootfs.ts";
import { TEST_FILES } from "./test-files.ts";

export interface RootImage {
  readonly key: string;
  /** squashfs and hash tree in one file. */
  readonly file: string;
  readonly sha256: string;
  readonly rootHash: string;
  /** The size of the squashfs and its list: where the verity superblock lies. */
  readonly hashOffsetBytes: number;
}

export interface ImageOptions {
  readonly cache: string;
  readonly work: string;
  readonly version: string;
  readonly epoch: number;
  /** The compiled program; also `cctl`, by its other name. */
  readonly binary: string;
  /** A tree laid over the root: `usr/bin/k0s` and what belongs to it. */
  readonly k0s: string;
  readonly k0sName: K0s["name"];
  /** What says which release it is and whom it trusts, by path. */
  readonly releaseFiles: Readonly<Record<string, string>>;
  /** A tree laid over all else. */
  readonly added?: string;
  readonly hasDevShell: boolean;
  readonly zstdLevel: number;
}

const K0S_VARIANT = { release: "", none: "", unlocked: "k0s-unlocked", sim: "k0s-stand-in" } as const;

function osRelease(options: ImageOptions): string {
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

function put(root: string, path: string, content: string): void {
  // The tree is hard links into the cache: never write into a file that is there.
  rmSync(join(root, path), { recursive: true, force: true });
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), content);
  chmodSync(join(root, path), 0o644);
}

const filesOfRelease = (options: ImageOptions): Readonly<Record<string, string>> => ({
  "/usr/lib/os-release": osRelease(options),
  ...options.releaseFiles,
});

/** Writes the contents of the root image to the directory `root`. Most files are hard links into the cache. */
export function assembleRoot(rootfs: Rootfs, options: ImageOptions, root: string): void {
  rmSync(root, { recursive: true, force: true });
  mkdirSync(dirname(root), { recursive: true });
  run(["cp", "-al", rootfs.folder, root]);
  const layOver = (tree: string) =>
    run(["cp", "-a", "--no-preserve=ownership", "--remove-destination", `${tree}/.`, root]);
  layOver(options.k0s);
  copyFileSync(options.binary, join(root, "usr/bin/corium"));
  chmodSync(join(root, "usr/bin/corium"), 0o755);
  symlinkSync("corium", join(root, "usr/bin/cctl"));
  for (const [path, text] of Object.entries(filesOfRelease(options))) put(root, path, text);
  // systemd never starts with a clock before this file's time.
  put(root, "usr/lib/clock-epoch", "");
  if (options.hasDevShell) {
    for (const [path, text] of Object.entries(TEST_FILES)) put(root, `usr/lib/systemd/${path}`, text);
    mkdirSync(join(root, "usr/lib/systemd/system/sysinit.target.wants"), { recursive: true });
    symlinkSync(
      "../corium-dev-shell.service",
      join(root, "usr/lib/systemd/system/sysinit.target.wants/corium-dev-shell.service"),
    );
  }
  if (options.added !== undefined) layOver(options.added);
}

export function makeRootImage(rootfs: Rootfs, options: ImageOptions): RootImage {
  const key = keyOf({
    rootfs: rootfs.key,
    binary: sha256File(options.binary),
    k0s: hashTrees([options.k0s]),
    k0sName: options.k0sName,
    version: options.version,
    releaseFiles: options.releaseFiles,
    added: options.added && hashTrees([options.added]),
    epoch: options.epoch,
    shell: options.hasDevShell && TEST_FILES,
    level: options.zstdLevel,
    recipe: hashTrees([import.meta.path, join(import.meta.dir, "../../lib/bundle/pieces.ts")]),
  });
  const folder = cached(
    options.cache,
    "image",
    key,
    (target) => {
      mkdirSync(target);
      const root = join(options.work, "image-root");
      assembleRoot(rootfs, options, root);
      const image = join(target, "root.img");
      const last = join(options.work, "sort");
      // Lower priority is written later: what each release changes moves nothing else.
      const changing = ["/usr/bin/corium", ...Object.keys(filesOfRelease(options))];
      writeFileSync(last, changing.map((path) => `${path.slice(1)} -32000\n`).join(""));
      run([
        "mksquashfs",
        root,
        image,
        "-noappend",
        "-no-progress",
        "-quiet",
        "-comp",
        "zstd",
        "-Xcompression-level",
        String(options.zstdLevel),
        "-b",
        "262144",
        "-sort",
        last,
        "-all-time",
        String(options.epoch),
        "-mkfs-time",
        String(options.epoch),
      ]);
      run(["rm", "-rf", root]);
      appendFileSync(image, listBehind(readFileSync(image)));
      const hashOffsetBytes = statSync(image).size;
      const output = run([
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
        // Any fixed one: two builds of the same tree are the same bytes.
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
  const facts = JSON.parse(readFileSync(join(folder, "image.json"), "utf8")) as Omit<RootImage, "key" | "file">;
  return { key, file: join(folder, "root.img"), ...facts };
}
