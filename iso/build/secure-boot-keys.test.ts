// needs: Secure Boot tools
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { cpSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findOptionRomCaWarning } from "./option-rom-ca.ts";
import { runBuildTool } from "./run.ts";
import { createSecureBootKeys, readSecureBootKeys, signForGrub, writeEnrollmentFiles } from "./secure-boot-keys.ts";
import { readCertificates } from "./signing.ts";

setDefaultTimeout(120_000);
const parent = mkdtempSync(join(tmpdir(), "corium-keys-"));
afterAll(() => rmSync(parent, { recursive: true }));
const directory = join(parent, "keys");
createSecureBootKeys(directory);
const keys = readSecureBootKeys(directory);

function copyKeys(name: string): string {
  cpSync(directory, join(parent, name), { recursive: true });
  return join(parent, name);
}

test("keys are private, keep their ID when copied, and are never overwritten", () => {
  expect(statSync(directory).mode & 0o077).toBe(0);
  expect(() => createSecureBootKeys(directory)).toThrow("already exists");
  expect(readSecureBootKeys(copyKeys("copy")).id).toBe(keys.id);
});

test("a missing or mismatched file is named", () => {
  const copy = copyKeys("broken");
  cpSync(join(copy, "PK.key"), join(copy, "db.key"));
  expect(() => readSecureBootKeys(copy)).toThrow("db.key does not match the certificate");
  rmSync(join(copy, "grub.pgp"));
  expect(() => readSecureBootKeys(copy)).toThrow("grub.pgp: no such file; restore");
  expect(() => readSecureBootKeys(parent)).toThrow("has no Secure Boot keys");
});

test.each([
  ["grub.pgp", "", "grub.pgp: expected an OpenPGP secret key"],
  ["grub.pgp", keys.grubPublicKey, "grub.pgp: expected an OpenPGP secret key"],
  ["db-extra.pem", "junk", "db-extra.pem contains no PEM certificate"],
])("a wrong %s is refused before the build starts", (name, content, message) => {
  const copy = copyKeys(crypto.randomUUID());
  writeFileSync(join(copy, name), content);
  expect(() => readSecureBootKeys(copy)).toThrow(message);
});

test("the command refuses a directory in the checkout or below a file", () => {
  const create = (path: string) =>
    Bun.spawnSync([process.execPath, "secure-boot-keys.main.ts", path], { cwd: import.meta.dir }).stderr.toString();
  expect(create("keys")).toMatch(/^secure-boot-keys: \S+ is inside the checkout/);
  expect(create(join(directory, "db.pem/keys"))).toMatch(/^secure-boot-keys: failed to create [^\n]*\n$/);
});

test("the public key that goes into GRUB verifies a signed file, and has no secret part", () => {
  const [file, keyring] = [join(parent, "file"), join(parent, "public.gpg")];
  writeFileSync(file, "kernel");
  writeFileSync(keyring, keys.grubPublicKey);
  signForGrub(keys, [file]);
  const gpg = (...args: string[]) => runBuildTool(["gpg", "--homedir", parent, "--no-autostart", ...args]);
  expect(gpg("--list-packets", keyring)).not.toContain("secret");
  const verify = () => gpg("--no-default-keyring", "--keyring", keyring, "--verify", `${file}.sig`, file);
  expect(verify).not.toThrow();
  writeFileSync(file, "kerne1");
  expect(verify).toThrow("BAD signature");
});

test("db gets the owner's and the extra certificates, and only PK replaces what the firmware has", () => {
  const copy = copyKeys("extra");
  cpSync(join(copy, "PK.pem"), join(copy, "db-extra.pem"));
  const target = join(parent, "enroll");
  writeEnrollmentFiles(readSecureBootKeys(copy), [], target);
  const read = (name: string) => readFileSync(join(target, `${name}.auth`));
  for (const name of ["db.pem", "db-extra.pem"])
    expect(read("db").includes(readCertificates(join(copy, name))[0].raw)).toBe(true);
  const APPEND_WRITE = 0x40;
  expect(["PK", "KEK", "db"].map((name) => (read(name).readUInt32LE() & APPEND_WRITE) !== 0)).toEqual([
    false,
    true,
    true,
  ]);
});

test("asks for the option ROM CA until db-extra.pem has a certificate with its fingerprint", () => {
  const copy = copyKeys("option-rom");
  const [extra, authority] = [join(copy, "db-extra.pem"), join(copy, "KEK.pem")];
  const sha256 = readCertificates(authority)[0].fingerprint256.replaceAll(":", "").toLowerCase();
  expect(findOptionRomCaWarning(copy, sha256)).toContain(`add it to ${extra}`);
  cpSync(join(copy, "PK.pem"), extra);
  expect(findOptionRomCaWarning(copy, sha256)).toContain("do NOT clear");
  writeFileSync(extra, readFileSync(authority), { flag: "a" });
  expect(findOptionRomCaWarning(copy, sha256)).toBeUndefined();
});
