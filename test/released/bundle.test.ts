/** Opens an upgrade bundle and a release index that c8d50dc wrote (README.md). */
import { expect, test } from "bun:test";
import { gunzipSync } from "node:zlib";
import { chunkListSchema, computeChunkDigests } from "../../lib/bundle/chunks.ts";
import { verifyReleaseIndex } from "../../lib/bundle/index-signature.ts";
import type { ReleaseMetadata } from "../../lib/bundle/model.ts";
import { parseRaucInfo } from "../../lib/bundle/parse.ts";
import { readFixture, readJsonFixture } from "./fixtures.ts";
import { unwrap } from "../support/unwrap.ts";

const bundle = gunzipSync(readFixture("c8d50dc/bundle.raucb.gz"));
const release = readJsonFixture<ReleaseMetadata>("c8d50dc/bundle.raucb.json");

/** The signature at the end of a bundle contains RAUC's manifest as plain text. */
const readSignedField = (name: string): string | undefined =>
  [...bundle.toString("latin1").matchAll(new RegExp(`^${name}=(.*)$`, "gm"))].at(-1)?.[1];

test("reads the release and the document's schema from the bundle's manifest", () => {
  const raucOutput = {
    update: { build: readSignedField("build") },
    bundle: {
      "verity-size": Number(readSignedField("verity-size")),
      "verity-salt": readSignedField("verity-salt"),
      "verity-hash": readSignedField("verity-hash"),
    },
  };
  const info = unwrap(parseRaucInfo(JSON.stringify(raucOutput)));
  expect(info.release).toEqual(release);
  expect(JSON.stringify(info.documentSchema)).toContain('"wireguard"');
});

test("splits the bundle into the chunks of its published list", () => {
  const published = chunkListSchema.parse(readJsonFixture("c8d50dc/bundle.raucb.pieces"));
  expect(computeChunkDigests(bundle, true)).toEqual(published);
});

test("verifies the index, which lists the bundle", async () => {
  const index = await verifyReleaseIndex(readFixture("c8d50dc/index.json").toString(), {
    keyring: readFixture("c8d50dc/keyring.pem").toString(),
    verifyChain: () => Promise.reject(new Error("this index has no certificates")),
    nowMs: Date.UTC(2027, 0, 2),
  });
  expect(unwrap(index).releases).toEqual([{ ...release, file: "corium-0.1.0-amd64.raucb" }]);
});
