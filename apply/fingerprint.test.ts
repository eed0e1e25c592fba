import { expect, test } from "bun:test";
import { fingerprint, maskText, withFingerprints, withSecretFingerprints } from "./fingerprint.ts";

test("a plan showed the key of a signed link", () => {
  const images = [{ url: "https://depot.example.net/a.tar?sig=key&x=1" }, { url: "https://depot.example.net/b.tar" }];
  const masked = JSON.stringify(images).replace("sig=key&x=1", fingerprint("node", "sig=key&x=1"));
  expect(JSON.stringify(withFingerprints(images, "images", "node"))).toBe(masked);
  expect(maskText(JSON.stringify(images), "node")).toBe(masked);
  // Recorded hashes were made with its text.
  expect(withSecretFingerprints(images, "images", "node")).toEqual(images);
});
