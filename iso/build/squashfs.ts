/** Packs the root tree into a squashfs whose bytes do not depend on when its files were written. */
import { existsSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { K0S_BINARY } from "../../k0s/paths.ts";
import { runBuildTool, sha256File } from "./run.ts";

export interface SquashfsOptions {
  readonly work: string;
  readonly epoch: number;
  readonly zstdLevel: number;
  /** The files that differ in every release. */
  readonly changing: readonly string[];
}

/**
 * k0s keeps an unpacked program whose size is right and whose modification time equals that of the k0s binary, and two
 * versions of a program often have the same size. Each k0s binary therefore gets a time of its own. It lies before
 * 2005, so it also differs from the build date that the k0s of an earlier release has.
 */
const deriveK0sTimeSeconds = (binary: string): number => Number.parseInt(sha256File(binary).slice(0, 8), 16) >>> 2;

/** mksquashfs's option -all-time allows no exception, so the times are set in the tree. */
function setFileTimes(root: string, epoch: number): void {
  runBuildTool(["find", root, "-exec", "touch", "--no-dereference", `--date=@${epoch}`, "{}", "+"]);
  const k0s = join(root, K0S_BINARY);
  if (existsSync(k0s)) utimesSync(k0s, epoch, deriveK0sTimeSeconds(k0s));
}

/** Changes the times of the files in `root`, so none of them may be a hard link into the cache. */
export function packRootTree(root: string, image: string, { work, epoch, zstdLevel, changing }: SquashfsOptions): void {
  setFileTimes(root, epoch);
  const sortFile = join(work, "sort");
  // mksquashfs writes low-priority files last. Putting the files that change in every release there keeps all other
  // data at the same offsets.
  writeFileSync(sortFile, changing.map((path) => `${path.slice(1)} -32000\n`).join(""));
  runBuildTool([
    "mksquashfs",
    root,
    image,
    "-noappend",
    "-no-progress",
    "-quiet",
    "-comp",
    "zstd",
    "-Xcompression-level",
    String(zstdLevel),
    "-b",
    "262144",
    "-sort",
    sortFile,
    "-mkfs-time",
    String(epoch),
  ]);
}
