import { expect, test } from "bun:test";
import { renderTarHeader, TAR_TYPE_DIRECTORY } from "../../lib/archive/tar.ts";
import { ok } from "../../lib/core/result.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { packArchive } from "../../test/support/fake-images.ts";
import { contentStorePath, isLayerDamaged } from "./layer-files.ts";

const digestOf = (archive: Uint8Array) => `sha256:${sha256Of(archive)}`;
const SHOP = packArchive({ "./bin/shop": "shop" });
const withoutEndMarker = (tar: Buffer): Buffer => tar.subarray(0, -1024);

function createHost(archive: Uint8Array, unpacked: Readonly<Record<string, string>>) {
  const host = fakeHost();
  host.put(contentStorePath(digestOf(archive)), archive);
  for (const [name, text] of Object.entries(unpacked)) host.put(`/var/fs/${name}`, text);
  return host;
}

test.each<[string, Uint8Array, Record<string, string>]>([
  ["an empty file", SHOP, { "bin/shop": "" }],
  ["a file of the right size with zeros", SHOP, { "bin/shop": "sh\0\0" }],
  ["a missing file", SHOP, { "bin/other": "" }],
  ["an empty file from a zstd archive", Bun.zstdCompressSync(SHOP), { "bin/shop": "" }],
  ["an empty file from an archive without an end marker", withoutEndMarker(SHOP), { "bin/shop": "" }],
])("a layer with %s is damaged", async (_, archive, unpacked) =>
  expect(await isLayerDamaged(createHost(archive, unpacked).files, digestOf(archive), "/var/fs")).toEqual(ok(true)),
);

test.each<[string, Uint8Array, Record<string, string>]>([
  ["equal files", SHOP, { "bin/shop": "shop" }],
  ["no end marker", withoutEndMarker(SHOP), { "bin/shop": "shop" }],
  ["whiteouts", packArchive({ "bin/.wh.old": "", "etc/.wh..wh..opq": "" }), {}],
  [
    "two entries of one name",
    Buffer.concat([withoutEndMarker(packArchive({ "bin/shop": "old" })), SHOP]),
    { "bin/shop": "shop" },
  ],
  [
    "a file below a symbolic link",
    packArchive({ bin: { symlink: "/usr" }, "bin/shop": "shop" }),
    { bin: "", "usr/shop": "shop" },
  ],
  [
    "a file that is overwritten through a symbolic link",
    packArchive({ "usr/shop": "old shop", bin: { symlink: "usr" }, "bin/shop": "shop" }),
    { bin: "", "usr/shop": "shop" },
  ],
  [
    "a directory that a file replaces",
    Buffer.concat([
      renderTarHeader({ name: "bin/", mode: 0o755, type: TAR_TYPE_DIRECTORY, sizeBytes: 0 }, 0),
      packArchive({ "bin/shop": "shop", bin: "file" }),
    ]),
    { bin: "file" },
  ],
  ["a sparse file, which is longer than its entry", SHOP, { "bin/shop": "\0\0shop" }],
  ["a name that leads upward", packArchive({ "../../shop": "shop" }), { shop: "shop" }],
])("a layer with %s is intact", async (_, archive, unpacked) =>
  expect(await isLayerDamaged(createHost(archive, unpacked).files, digestOf(archive), "/var/fs")).toEqual(ok(false)),
);

test("does not read a file to which a symbolic link leads out of the layer", async () => {
  const host = createHost(SHOP, { "bin/shop": "node" });
  const realpath = async (path: string) => ok(path.replace("/var/fs/bin", "/usr/bin"));
  expect(await isLayerDamaged({ ...host.files, realpath }, digestOf(SHOP), "/var/fs")).toEqual(ok(false));
});

test("fails if the archive is empty too", async () => {
  const host = createHost(SHOP, { "bin/shop": "" });
  host.put(contentStorePath(digestOf(SHOP)), "");
  expect(await isLayerDamaged(host.files, digestOf(SHOP), "/var/fs")).toMatchObject({ error: { code: "missing" } });
});

test("fails if the archive is missing", async () =>
  expect(await isLayerDamaged(fakeHost().files, digestOf(SHOP), "/var/fs")).toMatchObject({
    error: { code: "ENOENT" },
  }));
