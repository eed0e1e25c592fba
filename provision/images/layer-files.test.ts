import { expect, test } from "bun:test";
import { ok } from "../../lib/core/result.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { packArchive } from "../../test/support/fake-images.ts";
import { contentStorePath, isLayerDamaged } from "./layer-files.ts";

const DIGEST = "sha256:1";
const SHOP = packArchive({ "./bin/shop": "shop" });
const withoutEndMarker = (tar: Buffer): Buffer => tar.subarray(0, -1024);

function createHost(archive: Uint8Array, unpacked: Readonly<Record<string, string>>) {
  const host = fakeHost();
  host.put(contentStorePath(DIGEST), archive);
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
  expect(await isLayerDamaged(createHost(archive, unpacked).files, DIGEST, "/var/fs")).toEqual(ok(true)),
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
  ["a name that leads upward", packArchive({ "../../shop": "shop" }), { shop: "shop" }],
])("a layer with %s is intact", async (_, archive, unpacked) =>
  expect(await isLayerDamaged(createHost(archive, unpacked).files, DIGEST, "/var/fs")).toEqual(ok(false)),
);

test("does not read a file to which a symbolic link leads out of the layer", async () => {
  const host = createHost(SHOP, { "bin/shop": "node" });
  const realpath = async (path: string) => ok(path.replace("/var/fs/bin", "/usr/bin"));
  expect(await isLayerDamaged({ ...host.files, realpath }, DIGEST, "/var/fs")).toEqual(ok(false));
});

test("fails if the archive is missing", async () =>
  expect(await isLayerDamaged(fakeHost().files, DIGEST, "/var/fs")).toMatchObject({ error: { code: "ENOENT" } }));
