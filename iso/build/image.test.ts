// needs: root, mksquashfs, unsquashfs, veritysetup
/** Builds real root images from a tiny tree, and runs their k0s in turn on one data directory, as a node does. */
import { afterAll, expect, setDefaultTimeout } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, statSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { testNeeding } from "../../test/runner/needs.ts";
import { buildRootImage } from "./image.ts";
import { runBuildTool } from "./run.ts";

setDefaultTimeout(120_000);
const NEEDS = ["root", "mksquashfs", "unsquashfs", "veritysetup"];
const BUILD_DAY = Date.UTC(2027, 0, 1) / 1000;
const top = mkdtempSync(join(tmpdir(), "corium-image-"));
afterAll(() => rmSync(top, { recursive: true }));
const createDirectory = (): string => mkdtempSync(join(top, "d-"));

/**
 * Creates a tree with a simulator of how k0s unpacks and runs its kubelet. Like k0s, it keeps an unpacked program that
 * has the right size and the modification time of the k0s binary.
 */
function createK0sTree(kubeletVersion: string): string {
  const tree = createDirectory();
  const script = `#!/bin/sh
embedded='echo ${kubeletVersion}'
if [ "$(stat -c '%s %Y' "$1/kubelet" 2>/dev/null)" != "\${#embedded} $(stat -c %Y "$0")" ]; then
  printf %s "$embedded" >"$1/kubelet"
  touch -r "$0" "$1/kubelet"
fi
exec sh "$1/kubelet"
`;
  mkdirSync(join(tree, "usr/bin"), { recursive: true });
  writeFileSync(join(tree, "usr/bin/k0s"), script, { mode: 0o755 });
  return tree;
}

function createRootfs(mtimeSeconds: number): string {
  const directory = createDirectory();
  writeFileSync(join(directory, "file"), "");
  utimesSync(join(directory, "file"), mtimeSeconds, mtimeSeconds);
  return directory;
}

function buildImage(kubeletVersion: string, directory = createRootfs(1)) {
  const options = { cache: createDirectory(), work: createDirectory(), version: "1.0.0", epoch: BUILD_DAY };
  const contents = { binary: join(directory, "file"), k0s: createK0sTree(kubeletVersion), releaseFiles: {} };
  return buildRootImage(
    { key: "tiny", directory },
    { ...options, ...contents, k0sName: "sim", hasDevShell: false, zstdLevel: 1 },
  );
}

/** Releases up to commit f788c7af gave every file the day of the build as its time. */
function buildEarlierImage(kubeletVersion: string): string {
  const file = join(createDirectory(), "root.img");
  runBuildTool(["mksquashfs", createK0sTree(kubeletVersion), file, "-quiet", "-all-time", String(BUILD_DAY)]);
  return file;
}

function unpack(image: string): string {
  const root = join(createDirectory(), "root");
  runBuildTool(["unsquashfs", "-quiet", "-dest", root, image]);
  return root;
}

/** Boots the images one after the other on one node, and returns the version of the kubelet that each one ran. */
function bootInTurn(...images: readonly string[]): readonly string[] {
  const programs = createDirectory();
  return images.map((image) => runBuildTool([join(unpack(image), "usr/bin/k0s"), programs]).trim());
}

testNeeding(NEEDS, "images of one day run their own programs of equal size after an upgrade and a rollback", () => {
  const [first, second] = [buildImage("1.36.4").file, buildImage("1.36.5").file];
  expect(bootInTurn(first, second, first)).toEqual(["1.36.4", "1.36.5", "1.36.4"]);
});

testNeeding(NEEDS, "an earlier release of the same day runs its own programs after a rollback", () => {
  const earlier = buildEarlierImage("1.36.3");
  expect(bootInTurn(earlier, buildImage("1.36.4").file, earlier)).toEqual(["1.36.3", "1.36.4", "1.36.3"]);
  // This control shows that the simulator does keep a stale program if the times are equal.
  expect(bootInTurn(earlier, buildEarlierImage("1.36.4"))).toEqual(["1.36.3", "1.36.3"]);
});

testNeeding(NEEDS, "an image does not depend on the times of the cached files, and leaves them unchanged", () => {
  const cached = createRootfs(BUILD_DAY + 1);
  const image = buildImage("1.36.4", cached);
  expect(image.sha256).toBe(buildImage("1.36.4").sha256);
  expect(statSync(join(cached, "file")).mtimeMs).toBe((BUILD_DAY + 1) * 1000);
  expect(statSync(join(unpack(image.file), "usr/lib/clock-epoch")).mtimeMs).toBe(BUILD_DAY * 1000);
});
