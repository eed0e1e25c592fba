import { afterAll, describe, expect, test } from "bun:test";
import { generateKeyPairSync } from "node:crypto";
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { issueSigningCertificate as issue, type TestSigningCertificate } from "../../test/support/signing-pki.ts";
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
const own = await issue("releases");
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

describe("the development signing key", () => {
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

const root = await issue("root", { isCa: true });
const intermediate = await issue("intermediate", { isCa: true, issuer: root });
const leaf = await issue("leaf", { issuer: intermediate });
const [current, next] = [await issue("releases"), await issue("releases")];
const future = await issue("future", { notBeforeMs: Date.now() + 86_400_000 });
const expiredRoot = await issue("old root", { isCa: true, notAfterMs: 1000 });
type Certificates = readonly TestSigningCertificate[];

const USABLE: [string, Certificates, Certificates][] = [
  ["the current key during a rotation", [current], [next, future]],
  ["the next key after a rotation", [next], [current]],
  ["a chain whose root is in the keyring", [leaf, intermediate], [root]],
  ["a certificate whose CAs are all in the keyring", [leaf], [root, intermediate]],
  ["code signing with email protection", [await issue("x", { usages: ["codeSigning", "emailProtection"] })], []],
];
const REFUSED: [string, Certificates, Certificates][] = [
  ["'CN=x' has a key usage that RAUC refuses", [await issue("x", { usages: ["codeSigning"] })], []],
  ["signing certificate 'CN=x' has expired", [await issue("x", { notAfterMs: 1000 })], []],
  ["'CN=future' is not valid yet", [future], []],
  ["CA certificate 'CN=old root' has expired", [await issue("x", { issuer: expiredRoot })], [expiredRoot]],
  ["'CN=leaf' was issued by a CA that does not lead to a root CA", [leaf], []],
  ["does not lead to a root CA", [leaf], [intermediate]],
];

describe("a signing certificate", () => {
  function resolveWith(chain: Certificates, trusted: Certificates, privateKey = chain[0]?.privateKey ?? "") {
    const put = (name: string, text: string): string => {
      writeFileSync(join(top, name), text);
      return join(top, name);
    };
    const pemOf = (all: Certificates): string => all.map(({ certificate }) => certificate).join("");
    return resolveUpgradeBundleSigning({
      ...NONE,
      key: put("key.pem", privateKey),
      certificate: put("cert.pem", pemOf(chain)),
      keyring: trusted.length === 0 ? undefined : put("trusted.pem", pemOf(trusted)),
    });
  }

  test.each(USABLE)("is accepted: %s", (_, chain, trusted) => {
    expect(resolveWith(chain, trusted).keyring.match(/BEGIN/g)).toHaveLength(chain.length + trusted.length);
  });

  test.each(REFUSED)("is refused with the cause: %s", (cause, chain, trusted) => {
    expect(() => resolveWith(chain, trusted)).toThrow(cause);
  });

  test("is refused with a key that cannot sign for it", () => {
    const ed25519 = generateKeyPairSync("ed25519").privateKey.export({ type: "pkcs8", format: "pem" }).toString();
    expect(() => resolveWith([current], [], next.privateKey)).toThrow("does not match the first certificate");
    expect(() => resolveWith([current], [], current.certificate)).toThrow("expected an ECDSA or RSA private key");
    expect(() => resolveWith([current], [], ed25519)).toThrow("does not support Ed25519");
  });
});
