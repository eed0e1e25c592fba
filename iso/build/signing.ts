/** Chooses the key that signs a build's bundle, and the certificates that its image trusts. */
import { X509Certificate } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { BuildError, runBuildTool, logBuildProgress } from "./run.ts";

export interface BundleSigningKeyPair {
  readonly key: string;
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
function readCertificates(path: string): readonly X509Certificate[] {
  if (!existsSync(path)) throw new BuildError(`${path}: no such file`);
  const found = readFileSync(path, "utf8").match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
  if (found === null) throw new BuildError(`${path} contains no PEM certificate`);
  return found.map((pem) => new X509Certificate(pem));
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
  return { ...(signer && { signer }), keyring: trusted.map((each) => each.toString()).join("") };
}
