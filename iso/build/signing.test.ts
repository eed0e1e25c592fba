import { afterAll, describe, expect, test } from "bun:test";
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realRandom } from "../../lib/host/random.ts";
import { createOperatorCa } from "../../lib/pki/issue.ts";
import { ensureDevelopmentSigner, resolveUpgradeBundleSigning } from "./signing.ts";

const top = mkdtempSync(join(tmpdir(), "corium-signing-"));
afterAll(() => rmSync(top, { recursive: true }));
const NONE = {
  key: undefined,
  certificate: undefined,
  keyring: undefined,
  isRelease: true,
  directory: join(top, "none"),
};
const own = await createOperatorCa({ commonName: "releases", nowMs: Date.now(), random: realRandom });
const both = join(top, "both.pem");
writeFileSync(both, `${own.privateKey}\n${own.certificate}`);

test("keeps a private key in the certificate file out of the keyring", () => {
  const { keyring } = resolveUpgradeBundleSigning({ ...NONE, key: both, certificate: both, keyring: both });
  expect(keyring.match(/BEGIN [A-Z ]+/g)).toEqual(["BEGIN CERTIFICATE", "BEGIN CERTIFICATE"]);
});

test("gives a release without a key an empty keyring, and generates no key", () => {
  expect([resolveUpgradeBundleSigning(NONE), existsSync(NONE.directory)]).toEqual([{ keyring: "" }, false]);
  expect(() => resolveUpgradeBundleSigning({ ...NONE, key: both })).toThrow("must be used together");
  expect(() => resolveUpgradeBundleSigning({ ...NONE, keyring: import.meta.path })).toThrow(
    "contains no PEM certificate",
  );
});

describe.skipIf(Bun.which("openssl") === null)("the development signing key [needs openssl]", () => {
  const directory = join(top, "signing");

  test("is generated once and is accessible only to its owner", () => {
    const signing = resolveUpgradeBundleSigning({ ...NONE, isRelease: false, directory });
    expect(resolveUpgradeBundleSigning({ ...NONE, isRelease: false, directory })).toEqual(signing);
    expect(statSync(directory).mode & 0o077).toBe(0);
  });

  test("is refused in a release, both as the signer and in the keyring", () => {
    const [signer, keyring] = [ensureDevelopmentSigner(directory), join(top, "keyring.pem")];
    writeFileSync(keyring, `${own.certificate}\n${readFileSync(signer.certificate, "utf8")}`);
    for (const options of [signer, { key: both, certificate: both, keyring }])
      expect(() => resolveUpgradeBundleSigning({ ...NONE, ...options })).toThrow(
        "must not trust the development signing key",
      );
  });
});
