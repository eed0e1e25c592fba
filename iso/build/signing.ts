/** Who signs a build's bundle, and whose bundles its image takes. */
import { X509Certificate } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { BuildError, run, say } from "./run.ts";

export interface Signer {
  readonly key: string;
  readonly certificate: string;
}

export interface Signing {
  /** Absent: no bundle is made. */
  readonly signer?: Signer;
  /** PEM. */
  readonly keyring: string;
}

interface SigningOptions {
  readonly key: string | undefined;
  readonly certificate: string | undefined;
  /** More certificates to trust: those of the keys that will sign later releases. */
  readonly keyring: string | undefined;
  readonly isRelease: boolean;
  /** Where the key of development builds lies. */
  readonly folder: string;
}

const DEVELOPMENT = "CN=Corium development build";

/** Made once for a checkout, so that its builds upgrade each other. Of two builds that make one at once the first wins. */
export function developmentSigner(folder: string): Signer {
  const signerIn = (at: string): Signer => ({ key: join(at, "key.pem"), certificate: join(at, "cert.pem") });
  if (existsSync(folder)) return signerIn(folder);
  mkdirSync(dirname(folder), { recursive: true });
  const draft = mkdtempSync(`${folder}.`);
  const { key, certificate } = signerIn(draft);
  const kind = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-days", "36500"];
  run(["openssl", "req", "-x509", ...kind, "-subj", `/${DEVELOPMENT}`, "-keyout", key, "-out", certificate]);
  try {
    renameSync(draft, folder);
    say(`made a key for development builds in ${folder}`);
  } catch (error) {
    rmSync(draft, { recursive: true });
    if (!existsSync(folder)) throw error;
  }
  return signerIn(folder);
}

/** Only the certificates: a file may hold its key too, and that must not get into an image. */
function certificatesIn(path: string): readonly X509Certificate[] {
  if (!existsSync(path)) throw new BuildError(`${path}: no such file`);
  const found = readFileSync(path, "utf8").match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
  if (found === null) throw new BuildError(`${path} holds no PEM certificate`);
  return found.map((pem) => new X509Certificate(pem));
}

export function getSigning({ key, certificate, keyring, isRelease, folder }: SigningOptions): Signing {
  if ((key === undefined) !== (certificate === undefined)) {
    throw new BuildError("--signing-key and --signing-cert go together");
  }
  const given = key === undefined || certificate === undefined ? undefined : { key, certificate };
  const signer = given ?? (isRelease ? undefined : developmentSigner(folder));
  const trusted = [signer?.certificate, keyring].flatMap((path) => (path === undefined ? [] : certificatesIn(path)));
  if (isRelease && trusted.some(({ subject }) => subject === DEVELOPMENT)) {
    throw new BuildError("a release does not trust the key of a development build: sign it with one of its own");
  }
  return { ...(signer && { signer }), keyring: trusted.map((each) => each.toString()).join("") };
}
