/** What `./dev publish` refuses; supervisor/upgrade/auto/look.test.ts has a node read what it writes. */
import { afterAll, expect, test } from "bun:test";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { mintSigner } from "../test/support/releases.ts";
import { publish } from "./publish.ts";

const root = mkdtempSync(join(tmpdir(), "corium-publish-"));
afterAll(() => rmSync(root, { recursive: true }));

function put(name: string, text: string): string {
  writeFileSync(join(root, name), text);
  return join(root, name);
}

const [ours, other] = [await mintSigner(), await mintSigner()];
const [key, certificate] = [put("key.pem", ours.privateKey), put("cert.pem", ours.certificate)];
const signed = ["--signing-key", key, "--signing-cert", certificate];

test.each<[string, Readonly<Record<string, string>>, readonly string[], string]>([
  ["a bundle without its description", { "a.raucb": "" }, signed, "a.raucb.json: no such file"],
  ["a description that is none", { "a.raucb": "", "a.raucb.json": "{}" }, signed, "does not describe a release"],
  ["a name that no node would take", { "a b.raucb": "" }, signed, "a bundle's name"],
  ["no end", {}, [...signed, "--days", "9999"], "--days takes 1 to 366, not '9999'"],
  ["a key alone", {}, ["--signing-key", key], "usage: "],
  ["an unknown flag", {}, ["--for-ever"], "usage: "],
  ["another's key", {}, [...signed, "--signing-key", put("other.pem", other.privateKey)], "is not the key of"],
  ["a certificate as key", {}, [...signed, "--signing-key", certificate], "are not an unencrypted key"],
])("%s is refused, and no index is written", (_, files, flags, said) => {
  const folder = mkdtempSync(join(root, "site-"));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  expect(() => publish([folder, ...flags], 0)).toThrow(said);
  expect(existsSync(join(folder, "index.json"))).toBe(false);
});

test("an empty folder withdraws every release", () => {
  const said = publish([mkdtempSync(join(root, "site-")), ...signed, "--days", "2"], 0);
  expect(said).toEndWith("index.json is good until 1970-01-03T00:00:00.000Z, and lists\n  no release\n");
});
