/** Creates the simulated cluster's certificate authority and issues its certificates. */
import "reflect-metadata";
import * as x509 from "@peculiar/x509";
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { webcrypto } from "node:crypto";
import { isIP } from "node:net";
import { dirname } from "node:path";
import { writeSimFileAtomically } from "./write-atomic.ts";

x509.cryptoProvider.set(webcrypto as unknown as Crypto);

export interface PemCertKeyPair {
  readonly cert: string;
  readonly key: string;
}

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;
const DAY_MS = 86_400_000;

const generateKeys = (): Promise<CryptoKeyPair> =>
  webcrypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]) as Promise<CryptoKeyPair>;

const serial = (): string =>
  Buffer.from(webcrypto.getRandomValues(new Uint8Array(16)))
    .toString("hex")
    .replace(/^./, "1");

async function pemKey(key: CryptoKey): Promise<string> {
  const der = await webcrypto.subtle.exportKey("pkcs8", key);
  return `${x509.PemConverter.encode(der, "PRIVATE KEY")}\n`;
}

async function importKey(pem: string): Promise<CryptoKey> {
  const der = x509.PemConverter.decodeFirst(pem);
  return (await webcrypto.subtle.importKey("pkcs8", der, ALGORITHM, true, ["sign"])) as CryptoKey;
}

export async function createSimAuthority(commonName: string, days = 3650): Promise<PemCertKeyPair> {
  const keys = await generateKeys();
  const now = Date.now();
  const cert = await x509.X509CertificateGenerator.createSelfSigned({
    serialNumber: serial(),
    name: `CN=${commonName}`,
    notBefore: new Date(now - 300_000),
    notAfter: new Date(now + days * DAY_MS),
    keys,
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.BasicConstraintsExtension(true, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.digitalSignature, true),
    ],
  });
  return { cert: `${cert.toString("pem")}\n`, key: await pemKey(keys.privateKey) };
}

export interface SimCertificateSubject {
  readonly commonName: string;
  readonly organization?: string;
  /** The IP addresses and DNS names of a server certificate. */
  readonly sans?: readonly string[];
}

export async function issueSimCertificate(
  authority: PemCertKeyPair,
  subject: SimCertificateSubject,
  days = 365,
): Promise<PemCertKeyPair> {
  const ca = new x509.X509Certificate(authority.cert);
  const keys = await generateKeys();
  const now = Date.now();
  const name = subject.organization === undefined ? "" : `O=${subject.organization},`;
  const usages = [x509.ExtendedKeyUsage.clientAuth, x509.ExtendedKeyUsage.serverAuth];
  const sans = (subject.sans ?? []).map((value) => ({
    type: isIP(value) === 0 ? ("dns" as const) : ("ip" as const),
    value,
  }));
  const cert = await x509.X509CertificateGenerator.create({
    serialNumber: serial(),
    subject: `${name}CN=${subject.commonName}`,
    issuer: ca.subject,
    notBefore: new Date(now - 300_000),
    notAfter: new Date(now + days * DAY_MS),
    publicKey: keys.publicKey,
    signingKey: await importKey(authority.key),
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.ExtendedKeyUsageExtension(usages),
      ...(sans.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(sans)]),
    ],
  });
  return { cert: `${cert.toString("pem")}\n`, key: await pemKey(keys.privateKey) };
}

/** Signs a kubelet's request for its client certificate. Returns undefined for any other request. */
export async function signKubeletCsr(authority: PemCertKeyPair, pem: string): Promise<string | undefined> {
  const request = new x509.Pkcs10CertificateRequest(pem);
  const subject = new x509.Name(request.subject);
  const isNode = subject.getField("CN")[0]?.startsWith("system:node:") === true;
  if (!isNode || subject.getField("O").join(",") !== "system:nodes" || !(await request.verify())) return undefined;
  const now = Date.now();
  const cert = await x509.X509CertificateGenerator.create({
    serialNumber: serial(),
    subject: request.subject,
    issuer: new x509.X509Certificate(authority.cert).subject,
    notBefore: new Date(now - 300_000),
    notAfter: new Date(now + DAY_MS),
    publicKey: request.publicKey,
    signingKey: await importKey(authority.key),
    signingAlgorithm: ALGORITHM,
    extensions: [new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.clientAuth])],
  });
  return `${cert.toString("pem")}\n`;
}

export const listCertificateSans = (pem: string): readonly string[] => {
  const extension = new x509.X509Certificate(pem).getExtension("2.5.29.17");
  return extension === null
    ? []
    : new x509.SubjectAlternativeNameExtension(extension.rawData).names.items.map((item) => item.value);
};

export const readCertKeyPair = (base: string): PemCertKeyPair | undefined =>
  existsSync(`${base}.key`) && existsSync(`${base}.crt`)
    ? { cert: readFileSync(`${base}.crt`, "utf8"), key: readFileSync(`${base}.key`, "utf8") }
    : undefined;

export function writeCertKeyPair(base: string, pair: PemCertKeyPair): void {
  mkdirSync(dirname(base), { recursive: true, mode: 0o751 });
  writeSimFileAtomically(`${base}.crt`, pair.cert, 0o644);
  writeSimFileAtomically(`${base}.key`, pair.key, 0o640);
}

export async function loadOrCreateCertKeyPair(
  base: string,
  create: () => Promise<PemCertKeyPair>,
): Promise<PemCertKeyPair> {
  const existing = readCertKeyPair(base);
  if (existing !== undefined) return existing;
  const pair = await create();
  writeCertKeyPair(base, pair);
  return pair;
}
