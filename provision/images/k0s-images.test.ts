import { expect, test } from "bun:test";
import { RELEASE_METADATA_FILE } from "../../lib/bundle/model.ts";
import { SAMPLE_K0S_IMAGES, sampleBundleOf } from "../../test/support/fake-images.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { sampleListedRelease } from "../../test/support/releases.ts";
import { parseDocumentCached, TWO_SLOT_DOCUMENTS } from "../../test/support/two-slots-node.ts";
import { warnAboutMissingK0sImages } from "./k0s-images.ts";

test.each([
  ["nothing", []],
  ["kube-router", [/^k0s needs images that are in no image bundle: \S+\/kube-router:\S+; /]],
  ["envoy", [/^if the cluster has ha, this worker also needs \S+\/envoy-distroless:/]],
])("a joining worker whose bundle lacks %s gets the warnings %p", async (lacked, expected) => {
  const { path, content } = sampleBundleOf(SAMPLE_K0S_IMAGES.filter((image) => !image.includes(lacked)));
  const release = JSON.stringify({ ...sampleListedRelease("1.0.0"), k0sImages: SAMPLE_K0S_IMAGES });
  const host = fakeHost({ files: { [path]: content, [RELEASE_METADATA_FILE]: release } });
  const { document } = parseDocumentCached(TWO_SLOT_DOCUMENTS.worker);
  const warnings: string[] = [];
  if (document !== undefined) await warnAboutMissingK0sImages(host, document, (text) => void warnings.push(text));
  expect(warnings).toEqual(expected.map((pattern) => expect.stringMatching(pattern)));
});
