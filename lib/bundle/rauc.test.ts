/**
 * testdata/small.raucb was built with RAUC 1.8. The output for it and for damaged copies was captured from RAUC 1.13.
 */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realLargeFiles } from "../host/large-files.ts";
import { createRealHost } from "../host/real.ts";
import type { Exec } from "../core/ports.ts";
import { fakeHost } from "../../test/support/fake-host.ts";
import { parseRaucInfo, parseRaucError } from "./parse.ts";
import { verifyUpgradeBundle } from "./rauc.ts";
import { testNeeding } from "../../test/runner/needs.ts";

/** This timeout only catches hangs. It is generous because a loaded machine is many times slower. */
setDefaultTimeout(120_000);

const captured = (name: string): Buffer => readFileSync(join(import.meta.dir, "testdata", name));
const [BUNDLE, INFO] = [captured("small.raucb"), captured("rauc-1.13-info.txt").toString()];
const directory = mkdtempSync(join(tmpdir(), "corium-bundle-"));
afterAll(() => rmSync(directory, { recursive: true }));

test("parses the release metadata of a bundle", () => {
  expect(parseRaucInfo(INFO)).toMatchObject({
    value: {
      release: { version: "1.1.0", rootBytes: 5000 },
      documentSchema: { type: "object" },
      tree: { sizeBytes: 4096 },
    },
  });
  for (const other of [captured("rauc-1.13-info-of-another.txt").toString(), INFO.replace("H4sI", "AAAA"), ""])
    expect(parseRaucInfo(other)).toMatchObject({ error: { code: "no-release" } });
});

test("classifies each RAUC error, and tells a damaged signature from an untrusted key", () => {
  const cases = captured("rauc-1.13-refusals.txt").toString().split(/^== /m).slice(1);
  expect(Object.fromEntries(cases.map((text) => [text.split("\n")[0], parseRaucError(text).code]))).toEqual({
    unsigned: "unsigned",
    cut: "truncated",
    "three-bytes": "truncated",
    "web-page": "truncated",
    "bit-in-length": "truncated",
    "bit-in-envelope": "truncated",
    "bit-in-manifest": "damaged",
    "bit-in-signature": "damaged",
    "other-key": "signature",
  });
});

async function checkOutcome(bytes: Buffer, veritysetup: Exec): Promise<string> {
  const [path, rauc] = [join(directory, "bundle"), fakeHost({ programs: { rauc: () => INFO } }).exec];
  writeFileSync(path, bytes);
  const exec: Exec = (request) => (request.argv[0] === "rauc" ? rauc : veritysetup)(request);
  const found = await verifyUpgradeBundle({ exec }, realLargeFiles, { path, sizeBytes: bytes.length });
  return found.ok ? "whole" : found.error.code;
}

testNeeding(["veritysetup"], "detects a flipped bit anywhere before the signature", async () => {
  const { exec } = createRealHost();
  expect(await checkOutcome(BUNDLE, exec)).toBe("whole");
  // The offsets cover two payload blocks, the second mostly padding, and then the tree: two hashes followed by zeros.
  for (const at of [0, 4095, 4096, 8191, 8192, 8255, 8256, 12_287]) {
    const changed = Buffer.from(BUNDLE);
    changed.writeUInt8(BUNDLE.readUInt8(at) ^ 1, at);
    expect([at, await checkOutcome(changed, exec)]).toEqual([at, "damaged"]);
  }
});

test("does not call a bundle damaged when veritysetup cannot be run", async () => {
  expect(await checkOutcome(BUNDLE, fakeHost().exec)).toBe("veritysetup");
});
