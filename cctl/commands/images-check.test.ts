import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { zstdCompressSync } from "node:zlib";
import { parse } from "yaml";
import { sha256Of } from "../../lib/core/sha256.ts";
import { createRealFiles } from "../../lib/host/files.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { createOciLayout, dockerArchiveFiles, packArchive } from "../../test/support/fake-images.ts";
import { runCctl } from "../../test/support/run-cctl.ts";

const directory = mkdtempSync(join(tmpdir(), "corium-images-check-"));
const file = join(directory, "shop.tar");
afterAll(() => rmSync(directory, { recursive: true }));

const cctl = (...argv: string[]) => runCctl({ ...fakeHost(), files: createRealFiles() }, argv, { home: directory });

function check(content: Uint8Array, ...flags: string[]) {
  writeFileSync(file, content);
  return cctl("images", "check", file, ...flags);
}

test("lists the images and the hash of a usable bundle", async () => {
  const bundle = packArchive(dockerArchiveFiles());
  expect(await check(bundle)).toMatchObject({
    status: 0,
    all: `${file} (4 KiB) is a usable image bundle for amd64\nsha256: ${sha256Of(bundle)}\nIMAGE   PLATFORMS    STATUS\nshop:1  linux/amd64  ok\n`,
  });
});

test.each(["json", "yaml"])("exits 1 for another architecture, and still prints the images as %s", async (format) => {
  const bundle = zstdCompressSync(packArchive(dockerArchiveFiles({ architecture: "arm64" })));
  const { status, out, err } = await check(bundle, "-o", format);
  expect([status, err]).toEqual([1, expect.stringContaining("built for linux/arm64, not for linux/amd64")]);
  expect(parse(out)).toMatchObject({
    compression: "zstd",
    isUsable: false,
    reason: "wrong-architecture",
    images: [{ names: ["shop:1"], platforms: ["linux/arm64"], isUsable: false }],
  });
  expect((await check(bundle, "--arch", "arm64")).status).toBe(0);
  expect((await check(bundle, "--arch", "AArch64")).status).toBe(0);
  expect((await check(bundle, "--arch", "sparc")).status).toBe(2);
});

test("only warns about an unusable image if another image is usable", async () => {
  const { addImage, pack } = createOciLayout();
  const images = ["amd64", "arm64"].map((name) => ({
    ...addImage(`linux/${name}`).manifest,
    annotations: { "io.containerd.image.name": `example.net/${name}:1` },
  }));
  expect(await check(pack(...images))).toMatchObject({
    status: 0,
    err: expect.stringContaining("warning: image example.net/arm64:1: wrong architecture"),
  });
});

test("check and push refuse an oversized file by its size, before they read it or contact a node", async () => {
  writeFileSync(file, "");
  truncateSync(file, 40 * 1024 ** 3);
  for (const argv of [["check"], ["push", "unknown-node"]])
    expect(await cctl("images", ...argv, file)).toMatchObject({
      status: 1,
      err: expect.stringContaining(`${file} is 40 GiB, larger than the limit of 32 GiB`),
    });
});

test("explains that a pipe cannot be checked", async () => {
  const pipe = join(directory, "pipe");
  Bun.spawnSync(["mkfifo", pipe]);
  // Opening a pipe for reading blocks until it has a writer.
  await using writer = await open(pipe, "r+");
  await writer.write("x");
  const { status, err } = await cctl("images", "check", pipe);
  expect([status, err]).toEqual([1, expect.stringMatching(/is a pipe.*save the bundle to a file/s)]);
});

const WEB = "example.net/shop/web";
const saveWithDocker = (...tags: string[]) => packArchive(dockerArchiveFiles({ tags }));

/** Returns an OCI layout with one image. DIGEST in a name stands for the image's digest. */
function saveAsOci(...names: string[]): Buffer {
  const { addImage, pack } = createOciLayout();
  const { manifest } = addImage("linux/amd64");
  const annotate = (name: string) => ({ "io.containerd.image.name": name.replace("DIGEST", manifest.digest) });
  return pack(...names.map((name) => ({ ...manifest, annotations: annotate(name) })));
}

const OTHER_DIGEST = `sha256:${"1".repeat(64)}`;

// containerd 2.3.3 and its CRI find an image by exactly those names that are not `no-tag` here, and by crane's tag.
test.each([
  ["podman save without -m", saveWithDocker("db:1", `${WEB}:1`), 0, "shared-image shared-image", "podman save -m"],
  ["crane pull by digest", saveWithDocker(`${WEB}:i-was-a-digest`), 1, "no-tag", "NAME@sha256:DIGEST"],
  ["ctr export by tag and digest", saveAsOci(`${WEB}:1@DIGEST`), 1, "no-tag", "NAME@sha256:DIGEST"],
  ["a tag next to a tag with a digest", saveAsOci(`${WEB}:1`, `${WEB}:1@DIGEST`), 0, "ok no-tag", "by neither"],
  ["a short name next to a full one", saveAsOci(`${WEB}:1`, "web:1"), 0, "ok no-tag", "full name"],
  ["the digest of another image", saveAsOci(`${WEB}@${OTHER_DIGEST}`), 0, "other-digest", "another image"],
  ["k0s airgap bundle-artifacts", saveAsOci(`${WEB}:1@DIGEST`, `${WEB}:1`, `${WEB}@DIGEST`), 0, "ok ok ok", /^$/],
  ["a digest in Docker's format", saveWithDocker(`${WEB}:1@${OTHER_DIGEST}`), 0, "ok", /^$/],
  [
    "a second tag and a second registry",
    saveWithDocker(`${WEB}:1`, `${WEB}:2`, "depot:5000/web:1"),
    0,
    "ok ok ok",
    /^$/,
  ],
])("reports what a pod gets from each name: %s", async (_, bundle, exitCode, statuses, message) => {
  const { status, out, err } = await check(bundle);
  const found = [...out.matchAll(/linux\/amd64 +(\S+)$/gm)].map(([, word]) => word).join(" ");
  expect([status, found]).toEqual([exitCode, statuses]);
  expect(err).toMatch(message);
  const isUsable = exitCode === 0;
  expect(JSON.parse((await check(bundle, "-o", "json")).out)).toMatchObject({ isUsable, images: [{ isUsable }] });
});
