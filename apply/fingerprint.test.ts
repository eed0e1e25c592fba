import { expect, test } from "bun:test";
import { fingerprint, maskText, withFingerprints, withSecretFingerprints } from "./fingerprint.ts";

test("masks the query string of a signed URL in a plan", () => {
  const images = [{ url: "https://depot.example.net/a.tar?sig=key&x=1" }, { url: "https://depot.example.net/b.tar" }];
  const masked = JSON.stringify(images).replace("sig=key&x=1", fingerprint("node", "sig=key&x=1"));
  expect(JSON.stringify(withFingerprints(images, "images", "node"))).toBe(masked);
  expect(maskText(JSON.stringify(images), "node")).toBe(masked);
  // Hashing keeps the query string, because the recorded hashes were computed with it.
  expect(withSecretFingerprints(images, "images", "node")).toEqual(images);
});
