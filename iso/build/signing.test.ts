import { afterAll, describe, expect, test } from "bun:test";
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realRandom } from "../../lib/host/random.ts";
import { mintAuthority } from "../../lib/pki/issue.ts";
import { developmentSigner, getSigning } from "./signing.ts";

const top = mkdtempSync(join(tmpdir(), "corium-signing-"));
afterAll(() => rmSync(top, { recursive: true }));
const NONE = { key: undefined, certificate: undefined, keyring: undefined, isRelease: true, folder: join(top, "none") };
const own = await mintAuthority({ commonName: "releases", nowMs: Date.now(), random: realRandom });
const both = join(top, "both.pem");
writeFileSync(both, `${own.privateKey}\n${own.certificate}`);

test("a key in the certificate's file does not reach the keyring", () => {
  const { keyring } = getSigning({ ...NONE, key: both, certificate: both, keyring: both });
  expect(keyring.match(/BEGIN [A-Z ]+/g)).toEqual(["BEGIN CERTIFICATE", "BEGIN CERTIFICATE"]);
});

test("a release without a key trusts nobody, and makes none", () => {
  expect([getSigning(NONE), existsSync(NONE.folder)]).toEqual([{ keyring: "" }, false]);
  expect(() => getSigning({ ...NONE, key: both })).toThrow("go together");
  expect(() => getSigning({ ...NONE, keyring: import.meta.path })).toThrow("holds no PEM certificate");
});

describe.skipIf(Bun.which("openssl") === null)("the key of development builds [needs openssl]", () => {
  const folder = join(top, "signing");

  test("is made once, for its owner alone", () => {
    const signing = getSigning({ ...NONE, isRelease: false, folder });
    expect(getSigning({ ...NONE, isRelease: false, folder })).toEqual(signing);
    expect(statSync(folder).mode & 0o077).toBe(0);
  });

  test("is trusted by no release: not as its signer, not among others in its keyring", () => {
    const [signer, keyring] = [developmentSigner(folder), join(top, "keyring.pem")];
    writeFileSync(keyring, `${own.certificate}\n${readFileSync(signer.certificate, "utf8")}`);
    for (const given of [signer, { key: both, certificate: both, keyring }])
      expect(() => getSigning({ ...NONE, ...given })).toThrow("does not trust the key of a development build");
  });
});
