/** Chooses the key that signs a build's bundle, and the certificates that its image trusts. */
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { buildSignerChainArgv, findPemCertificates, parseSignerChainProblem } from "../../lib/bundle/signer-chain.ts";
import { BuildError, runBuildTool, logBuildProgress } from "./run.ts";
import { chownToSudoUser } from "./sudo-user.ts";

export interface BundleSigningKeyPair {
  readonly key: string;
  /** A PEM file with the signing certificate, followed by any intermediate CAs. */
  readonly certificate: string;
}

export interface BundleSigningConfig {
  /** If there is no signer, no bundle is built. */
  readonly signer?: BundleSigningKeyPair;
  /** The trusted certificates, in PEM format. */
  readonly keyring: string;
}

interface SigningOptions {
  readonly key: string | undefined;
  readonly certificate: string | undefined;
  /** A file of additional certificates to trust, for the keys that will sign later releases. */
  readonly keyring: string | undefined;
  readonly isRelease: boolean;
  /** The directory that holds the development signing key. */
  readonly directory: string;
}

const DEVELOPMENT_SUBJECT = "CN=Corium development build";

/**
 * Returns the development signing key, generating it once per checkout so that its builds can upgrade each other. If
 * two builds generate one at the same time, the first wins.
 */
export function ensureDevelopmentSigner(directory: string): BundleSigningKeyPair {
  const signerIn = (path: string): BundleSigningKeyPair => ({
    key: join(path, "key.pem"),
    certificate: join(path, "cert.pem"),
  });
  if (existsSync(directory)) return signerIn(directory);
  mkdirSync(dirname(directory), { recursive: true });
  const draft = mkdtempSync(`${directory}.`);
  const { key, certificate } = signerIn(draft);
  const kind = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-days", "36500"];
  runBuildTool([
    "openssl",
    "req",
    "-x509",
    ...kind,
    "-subj",
    `/${DEVELOPMENT_SUBJECT}`,
    "-keyout",
    key,
    "-out",
    certificate,
  ]);
  // `./dev publish` needs the key, and runs without sudo.
  chownToSudoUser([draft], { isRecursive: true });
  try {
    renameSync(draft, directory);
    logBuildProgress(`generated a signing key for development builds in ${directory}`);
  } catch (error) {
    rmSync(draft, { recursive: true });
    if (!existsSync(directory)) throw error;
  }
  return signerIn(directory);
}

/**
 * Reads only the certificates from a PEM file. The file may also hold a private key, which must never reach an image.
 */
export function readCertificates(path: string): readonly [X509Certificate, ...X509Certificate[]] {
  if (!existsSync(path)) throw new BuildError(`${path}: no such file`);
  const [first, ...others] = findPemCertificates(readFileSync(path, "utf8")).map((pem, index) => {
    try {
      return new X509Certificate(pem);
    } catch {
      throw new BuildError(`${path}: failed to parse certificate ${index + 1}`);
    }
  });
  if (first === undefined) throw new BuildError(`${path} contains no PEM certificate`);
  return [first, ...others];
}

function checkSigningKey({ key, certificate }: BundleSigningKeyPair): void {
  // RAUC can also sign with a hardware token or an encrypted key, and checks those itself.
  if (key.startsWith("pkcs11:")) return;
  if (!existsSync(key)) throw new BuildError(`--signing-key ${key}: no such file`);
  const pem = readFileSync(key, "utf8");
  if (pem.includes("ENCRYPTED")) return;
  let privateKey: KeyObject;
  try {
    privateKey = createPrivateKey(pem);
  } catch {
    throw new BuildError(`--signing-key ${key}: expected an ECDSA or RSA private key in PEM format`);
  }
  if (privateKey.asymmetricKeyType === "ed25519")
    throw new BuildError(`--signing-key ${key}: RAUC does not support Ed25519; use an ECDSA or RSA key`);
  if (!readCertificates(certificate)[0].checkPrivateKey(privateKey))
    throw new BuildError(`--signing-key ${key} does not match the first certificate in ${certificate}`);
}

/** Refuses a certificate that RAUC would refuse. Nodes of such an image could only be upgraded from an ISO. */
function checkSignerChain(chainFile: string, keyring: string): void {
  const directory = mkdtempSync(join(tmpdir(), "corium-keyring-"));
  const keyringFile = join(directory, "keyring.pem");
  try {
    writeFileSync(keyringFile, keyring);
    // The keyring includes the intermediate CAs of the certificate file.
    runBuildTool(buildSignerChainArgv(keyringFile, Date.now()), { input: readCertificates(chainFile)[0].toString() });
  } catch (error) {
    const problem = error instanceof BuildError ? parseSignerChainProblem(error.message) : undefined;
    if (problem === undefined) throw error;
    throw new BuildError(
      `--signing-cert ${chainFile}: nodes would refuse every upgrade bundle, because ${problem.message}\n${problem.hint}`,
    );
  } finally {
    rmSync(directory, { recursive: true });
  }
}

export function resolveUpgradeBundleSigning({
  key,
  certificate,
  keyring,
  isRelease,
  directory,
}: SigningOptions): BundleSigningConfig {
  if ((key === undefined) !== (certificate === undefined)) {
    throw new BuildError("--signing-key and --signing-cert must be used together");
  }
  const explicitSigner = key === undefined || certificate === undefined ? undefined : { key, certificate };
  const signer = explicitSigner ?? (isRelease ? undefined : ensureDevelopmentSigner(directory));
  const trusted = [signer?.certificate, keyring].flatMap((path) => (path === undefined ? [] : readCertificates(path)));
  if (isRelease && trusted.some(({ subject }) => subject === DEVELOPMENT_SUBJECT)) {
    throw new BuildError("a release must not trust the development signing key; sign it with a separate release key");
  }
  const trustedPem = trusted.map((each) => each.toString()).join("");
  if (signer !== undefined) {
    checkSigningKey(signer);
    checkSignerChain(signer.certificate, trustedPem);
  }
  return { ...(signer && { signer }), keyring: trustedPem };
}
