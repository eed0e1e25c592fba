import { expect, test } from "bun:test";
import { sha256Of } from "../core/sha256.ts";
import { createOciLayout, dockerArchiveFiles, packArchive } from "../../test/support/fake-images.ts";
import { listBundledNames } from "./names.ts";
import { resolveImages } from "./resolve.ts";
import { skimImageArchive } from "./scan.ts";

const NAME = "example.net/shop:1";
const layer = Buffer.alloc(5_000_001, "layer");

function packOciLayout(): Buffer {
  const layout = createOciLayout();
  const digest = `sha256:${sha256Of(layer)}`;
  const descriptor = { mediaType: "application/vnd.oci.image.layer.v1.tar", digest, size: layer.length };
  layout.files[layout.pathOf(descriptor)] = layer;
  const config = layout.addJson("config", { os: "linux", architecture: "amd64", rootfs: { diff_ids: [digest] } });
  const manifest = layout.addJson("manifest", { config, layers: [descriptor] });
  return layout.pack({ ...manifest, annotations: { "io.containerd.image.name": NAME } });
}

test.each([
  ["an OCI layout", packOciLayout()],
  ["the output of docker save", packArchive(dockerArchiveFiles({ tags: [NAME], layer }))],
])("finds the images in %s without reading a large layer", async (_, archive) => {
  let readBytes = 0;
  const scanned = await skimImageArchive(async (offset, length) => {
    const chunk = archive.subarray(offset, offset + length);
    readBytes += chunk.length;
    return chunk;
  });
  const images = resolveImages(scanned, "amd64");
  expect(images.ok && listBundledNames(images.value)).toEqual([{ name: NAME }]);
  expect(readBytes).toBeLessThan(layer.length / 10);
});
