/** Creates an owner's Secure Boot keys, and signs with them (docs/adr/0204-verified-boot.md). */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createHash, createPrivateKey } from "node:crypto";
import { BuildError, runBuildTool } from "./run.ts";
import { readCertificates } from "./signing.ts";
import { chownToSudoUser } from "./sudo-user.ts";

/** The firmware's key variables. Each has a `NAME.key` and a `NAME.pem` in the key directory. */
const FIRMWARE_KEYS = ["PK", "KEK", "db"] as const;
/** GRUB verifies only OpenPGP signatures. */
const GRUB_KEY_FILE = "grub.pgp";
/** An optional file with more certificates for `db`, such as those of a card's option ROM. */
export const EXTRA_CERTIFICATES_FILE = "db-extra.pem";
const RESTORE_HINT = "restore the key directory from your backup, because installed nodes accept no other keys";
const OWNER_GUID = "c0000000-0000-4000-8000-000000000002";

export interface SecureBootKeys {
  readonly directory: string;
  /** A hash of the `db` certificate and GRUB's public key. A node accepts only upgrade bundles with its own ID. */
  readonly id: string;
  /** The public half of the key with which GRUB verifies the kernel, the initramfs and `slot.env`. */
  readonly grubPublicKey: Uint8Array;
}

/** Runs gpg with an empty, temporary keyring. */
function withGpg<T>(work: (gpg: (...args: readonly string[]) => string, home: string) => T): T {
  const home = mkdtempSync(join(tmpdir(), "corium-gpg-"));
  try {
    return work((...args) => runBuildTool(["gpg", "--homedir", home, "--batch", "--yes", ...args]), home);
  } finally {
    runBuildTool(["gpgconf", "--homedir", home, "--kill", "all"]);
    // The agent removes its sockets meanwhile. rmSync gives up silently when a file vanishes, and would leave the key.
    runBuildTool(["rm", "-rf", home]);
  }
}

function createDraftDirectory(directory: string): string {
  try {
    mkdirSync(dirname(directory), { recursive: true });
    return mkdtempSync(`${directory}.`);
  } catch (error) {
    throw new BuildError(`failed to create ${directory}: ${(error as Error).message}`);
  }
}

/** Creates the directory with all keys in it, or nothing. */
export function createSecureBootKeys(directory: string): void {
  if (existsSync(directory))
    throw new BuildError(`${directory} already exists; keys are never overwritten, so name a new directory`);
  const draft = createDraftDirectory(directory);
  try {
    for (const name of FIRMWARE_KEYS) {
      // RSA 2048 is the only kind of key that all firmware supports.
      const kind = ["-newkey", "rsa:2048", "-sha256", "-noenc", "-days", "36500"];
      const files = ["-keyout", join(draft, `${name}.key`), "-out", join(draft, `${name}.pem`)];
      runBuildTool(["openssl", "req", "-x509", ...kind, "-subj", `/CN=Corium owner ${name}`, ...files]);
    }
    withGpg((gpg) => {
      gpg("--passphrase", "", "--quick-generate-key", "Corium owner GRUB", "rsa3072", "sign", "never");
      gpg("--output", join(draft, GRUB_KEY_FILE), "--export-secret-keys");
    });
    chownToSudoUser([draft], { isRecursive: true });
    renameSync(draft, directory);
  } finally {
    rmSync(draft, { recursive: true, force: true });
  }
}

export function readSecureBootKeys(directory: string): SecureBootKeys {
  const names = [...FIRMWARE_KEYS.flatMap((key) => [`${key}.key`, `${key}.pem`]), GRUB_KEY_FILE];
  const missing = names.map((name) => join(directory, name)).filter((path) => !existsSync(path));
  if (missing.length === names.length)
    throw new BuildError(`${directory} has no Secure Boot keys; create them with ./dev secure-boot-keys NEW_DIR`);
  if (missing.length > 0) throw new BuildError(`${missing.join(", ")}: no such file; ${RESTORE_HINT}`);
  for (const name of FIRMWARE_KEYS) checkKeyPair(join(directory, name));
  readExtraCertificates(directory);
  return withGpg((gpg, home) => {
    importGrubKey(gpg, join(directory, GRUB_KEY_FILE));
    gpg("--output", join(home, "public"), "--export");
    const grubPublicKey = readFileSync(join(home, "public"));
    const [certificate] = readCertificates(join(directory, "db.pem"));
    const id = createHash("sha256").update(certificate.raw).update(grubPublicKey).digest("hex").slice(0, 16);
    return { directory, id, grubPublicKey };
  });
}

function importGrubKey(gpg: (...args: readonly string[]) => string, path: string): void {
  try {
    gpg("--import", path);
    if (/^sec:/m.test(gpg("--with-colons", "--list-secret-keys"))) return;
  } catch (error) {
    if (!(error instanceof BuildError)) throw error;
  }
  throw new BuildError(`${path}: expected an OpenPGP secret key; ${RESTORE_HINT}`);
}

export function readExtraCertificates(directory: string): readonly Uint8Array[] {
  const path = join(directory, EXTRA_CERTIFICATES_FILE);
  return existsSync(path) ? readCertificates(path).map(({ raw }) => raw) : [];
}

function checkKeyPair(base: string): void {
  const [certificate] = readCertificates(`${base}.pem`);
  if (certificate.publicKey.asymmetricKeyType !== "rsa")
    throw new BuildError(`${base}.pem: expected an RSA key, because firmware supports no other kind`);
  let isMatch: boolean;
  try {
    isMatch = certificate.checkPrivateKey(createPrivateKey(readFileSync(`${base}.key`, "utf8")));
  } catch {
    throw new BuildError(`${base}.key: expected an unencrypted private key in PEM format`);
  }
  if (!isMatch) throw new BuildError(`${base}.key does not match the certificate in ${base}.pem`);
}

/** Writes `FILE.sig` beside each file, where GRUB looks for it. */
export function signForGrub({ directory }: SecureBootKeys, files: readonly string[]): void {
  withGpg((gpg) => {
    gpg("--import", join(directory, GRUB_KEY_FILE));
    for (const file of files) gpg("--digest-algo", "SHA256", "--detach-sign", file);
  });
}

export function signForFirmware({ directory }: SecureBootKeys, program: string, output: string): void {
  const [key, certificate] = [join(directory, "db.key"), join(directory, "db.pem")];
  runBuildTool(["sbsign", "--key", key, "--cert", certificate, "--output", output, program]);
}

/**
 * Writes `PK.auth`, `KEK.auth` and `db.auth` in the format of efivarfs. `db` also gets `otherCertificates` and the
 * owner's extra ones. Both `KEK` and `db` are appended to whatever the firmware has kept.
 */
export function writeEnrollmentFiles(
  { directory }: SecureBootKeys,
  otherCertificates: readonly Uint8Array[],
  target: string,
): void {
  const readDer = (name: string): Uint8Array[] => readCertificates(join(directory, name)).map(({ raw }) => raw);
  const extra = readExtraCertificates(directory);
  const variables = [
    { name: "PK", signer: "PK", certificates: readDer("PK.pem") },
    { name: "KEK", signer: "PK", certificates: readDer("KEK.pem") },
    { name: "db", signer: "KEK", certificates: [...readDer("db.pem"), ...otherCertificates, ...extra] },
  ];
  mkdirSync(target, { recursive: true });
  const [der, list] = [join(target, "certificate.der"), join(target, "list.esl")];
  for (const { name, signer, certificates } of variables) {
    const lists = certificates.map((certificate) => {
      writeFileSync(der, certificate);
      runBuildTool(["sbsiglist", "--owner", OWNER_GUID, "--type", "x509", "--output", list, der]);
      return readFileSync(list);
    });
    writeFileSync(list, Buffer.concat(lists));
    const attributes = [
      "NON_VOLATILE",
      "BOOTSERVICE_ACCESS",
      "RUNTIME_ACCESS",
      "TIME_BASED_AUTHENTICATED_WRITE_ACCESS",
    ];
    if (name !== "PK") attributes.push("APPEND_WRITE");
    const key = ["--key", join(directory, `${signer}.key`), "--cert", join(directory, `${signer}.pem`)];
    const output = ["--include-attrs", "--output", join(target, `${name}.auth`)];
    runBuildTool(["sbvarsign", ...key, "--attr", attributes.join(","), ...output, name, list]);
  }
  for (const file of [der, list]) rmSync(file);
}
