import { expect, test } from "bun:test";
import { fingerprintSecret, maskSecretsInText, maskSecretsForDisplay, maskSecretsForHashing } from "./fingerprint.ts";

test("masks the query string of a signed URL in a plan", () => {
  const images = [{ url: "https://depot.example.net/a.tar?sig=key&x=1" }, { url: "https://depot.example.net/b.tar" }];
  const masked = JSON.stringify(images).replace("sig=key&x=1", fingerprintSecret("node", "sig=key&x=1"));
  expect(JSON.stringify(maskSecretsForDisplay(images, "images", "node"))).toBe(masked);
  expect(maskSecretsInText(JSON.stringify(images), "node")).toBe(masked);
  // Hashing keeps the query string, because the recorded hashes were computed with it.
  expect(maskSecretsForHashing(images, "images", "node")).toEqual(images);
});

test("shows a boolean whose name looks like that of a secret, but not a string", () => {
  expect(maskSecretsInText("automountServiceAccountToken: false\ntoken: falsehood", "node")).toBe(
    `automountServiceAccountToken: false\ntoken: ${fingerprintSecret("node", "falsehood")}`,
  );
});
