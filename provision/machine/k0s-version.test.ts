import { expect, test } from "bun:test";
import { RELEASE_METADATA_FILE } from "../../lib/bundle/model.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { fakeK0s } from "../../test/support/fake-k0s.ts";
import { sampleListedRelease } from "../../test/support/releases.ts";
import { readImageK0sVersion } from "./k0s-version.ts";

test.each([
  ["takes the version from the release metadata", "v1.36.4+k0s.1", "v1.36.4+k0s.1"],
  ["finds no version in an image without k0s", "none", undefined],
  ["runs k0s if the metadata is missing", undefined, "v1.35.0+k0s.0"],
])("%s", async (_name, k0sVersion, expected) => {
  const host = fakeHost({ programs: { k0s: fakeK0s({ version: "v1.35.0+k0s.0" }).program } });
  if (k0sVersion !== undefined)
    host.put(RELEASE_METADATA_FILE, JSON.stringify(sampleListedRelease("1.1.0", { k0sVersion })));
  expect(await readImageK0sVersion(host)).toBe(expected);
});
