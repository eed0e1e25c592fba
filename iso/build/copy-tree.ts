/** Copies trees over the root filesystem. A plain `cp -a` would carry the umask of their creator into the image. */
import { chmodSync, existsSync, lstatSync } from "node:fs";
import { join } from "node:path";
import { Glob } from "bun";
import { runBuildTool } from "./run.ts";

const listPaths = (tree: string): string[] => [
  ".",
  ...new Glob("**/*").scanSync({ cwd: tree, onlyFiles: false, dot: true, followSymlinks: false }),
];

/** The root may consist of hard links into the cache, so an existing file is replaced instead of overwritten. */
function copyOver(root: string, tree: string): void {
  runBuildTool(["cp", "-a", "--no-preserve=ownership", "--remove-destination", `${tree}/.`, root]);
}

/** Copies one of our own trees. Directories become 755, and files 755 or 644 depending on their x bit. */
export function copyTreeIntoRootfs(root: string, tree: string): void {
  copyOver(root, tree);
  for (const path of listPaths(tree)) {
    const stat = lstatSync(join(tree, path));
    if (stat.isSymbolicLink()) continue;
    chmodSync(join(root, path), stat.isDirectory() || (stat.mode & 0o111) !== 0 ? 0o755 : 0o644);
  }
}

/**
 * Copies the user's files with their modes, because some may be secret. Directories that the image already has, such as
 * /usr, keep their modes.
 */
export function copyAddedFiles(root: string, tree: string): void {
  const existing = listPaths(tree)
    .map((path) => join(root, path))
    .filter((path) => existsSync(path) && lstatSync(path).isDirectory())
    .map((path) => [path, lstatSync(path).mode] as const);
  copyOver(root, tree);
  for (const [path, mode] of existing) chmodSync(path, mode);
}

/** Lists the modes in a tree for a cache key, because `hashDirectoryTrees` covers only the x bit. */
export const listFileModes = (tree: string): readonly number[] =>
  listPaths(tree)
    .toSorted()
    .map((path) => lstatSync(join(tree, path)).mode);
