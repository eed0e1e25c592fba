import { afterAll, expect, test } from "bun:test";
import { chmodSync, linkSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { copyAddedFiles, copyTreeIntoRootfs, listFileModes } from "./copy-tree.ts";

const parent = mkdtempSync(join(tmpdir(), "corium-copy-"));
afterAll(() => rmSync(parent, { recursive: true }));

/** A path that ends with a slash is a directory. */
function createTree(modes: Readonly<Record<string, number>>): string {
  const tree = mkdtempSync(join(parent, "tree-"));
  for (const [path, mode] of Object.entries(modes)) {
    if (path.endsWith("/")) mkdirSync(join(tree, path), { recursive: true });
    else writeFileSync(join(tree, path), tree);
    chmodSync(join(tree, path), mode);
  }
  return tree;
}

const ROOT = { "/": 0o755, "usr/": 0o755 };
const UNDER_UMASK_027 = { "/": 0o750, "usr/": 0o750, "usr/new/": 0o750, "usr/program": 0o750, "usr/file": 0o640 };

const readModes = (root: string): string[] =>
  Object.keys(UNDER_UMASK_027).map((path) => (statSync(join(root, path)).mode & 0o7777).toString(8));

test("a tree that was created under a strict umask is readable by everyone in the image", () => {
  const root = createTree(ROOT);
  copyTreeIntoRootfs(root, createTree(UNDER_UMASK_027));
  expect(readModes(root)).toEqual(["755", "755", "755", "755", "644"]);
});

test("added files keep their modes, but do not change those of the image's directories", () => {
  const root = createTree(ROOT);
  copyAddedFiles(root, createTree(UNDER_UMASK_027));
  expect(readModes(root)).toEqual(["755", "755", "750", "750", "640"]);
});

test("replacing a file leaves its hard link in the cache unchanged", () => {
  const [root, cache] = [createTree(ROOT), createTree({ file: 0o600 })];
  linkSync(join(cache, "file"), join(root, "usr/file"));
  copyTreeIntoRootfs(root, createTree(UNDER_UMASK_027));
  expect([readFileSync(join(cache, "file"), "utf8"), statSync(join(cache, "file")).mode & 0o777]).toEqual([
    cache,
    0o600,
  ]);
});

test("the cache key of added files changes with their modes", () => {
  expect(listFileModes(createTree({ file: 0o640 }))).not.toEqual(listFileModes(createTree({ file: 0o644 })));
});
