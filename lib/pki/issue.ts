import type { OperatorRole } from "../core/operator-role.ts";
import { OPERATOR_ROLE_PREFIX } from "../core/operator-role.ts";
import type { RandomSource } from "../core/ports.ts";
import { COMMON_NODE_SERVER_NAME, type CertificateAndKey } from "./model.ts";
import { x509 } from "./x509.ts";

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;
const DAY_MS = 86_400_000;
const YEAR_MS = 365.25 * DAY_MS;
/** Certificates are backdated because the clocks of nodes and operators may lag. */
const BACKDATE_MS = DAY_MS;

export const OPERATOR_CA_LIFETIME_YEARS = 10;
export const SERVER_CERTIFICATE_LIFETIME_YEARS = 20;
export const CLIENT_CERTIFICATE_LIFETIME_MS = 90 * DAY_MS;

/** Creates a self-signed operator CA. Its path length is 0, so it cannot sign intermediate CAs. */
export async function createOperatorCa(input: {
  readonly commonName: string;
  readonly nowMs: number;
  readonly random: RandomSource;
}): Promise<CertificateAndKey> {
  const keys = await generateP256KeyPair();
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    name: [{ CN: [input.commonName] }],
    serialNumber: generateCertificateSerial(input.random),
    notBefore: new Date(input.nowMs - BACKDATE_MS),
    notAfter: new Date(input.nowMs + OPERATOR_CA_LIFETIME_YEARS * YEAR_MS),
    signingAlgorithm: ALGORITHM,
    keys,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return exportCertificateAndKey(certificate, keys.privateKey);
}

export interface ClientCertificateOptions {
  readonly authority: CertificateAndKey;
  readonly name: string;
  readonly role: OperatorRole;
  readonly nowMs: number;
  readonly lifetimeMs?: number;
  readonly random: RandomSource;
}

/** Issues an operator's client certificate. Rejects if the CA was not created by `createOperatorCa`. */
export async function issueClientCertificate(request: ClientCertificateOptions): Promise<CertificateAndKey> {
  const keys = await generateP256KeyPair();
  const issuer = new x509.X509Certificate(request.authority.certificate);
  const certificate = await x509.X509CertificateGenerator.create({
    subject: [{ CN: [request.name] }, { O: [`${OPERATOR_ROLE_PREFIX}${request.role}`] }],
    issuer: issuer.subjectName,
    serialNumber: generateCertificateSerial(request.random),
    notBefore: new Date(request.nowMs - BACKDATE_MS),
    notAfter: new Date(
      Math.min(request.nowMs + (request.lifetimeMs ?? CLIENT_CERTIFICATE_LIFETIME_MS), issuer.notAfter.getTime()),
    ),
    signingAlgorithm: ALGORITHM,
    publicKey: keys.publicKey,
    signingKey: await importKey(request.authority.privateKey),
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.clientAuth], false),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  });
  return exportCertificateAndKey(certificate, keys.privateKey);
}

export interface ServerCertificateOptions {
  readonly hostname: string;
  readonly nowMs: number;
  readonly random: RandomSource;
}

/**
 * Creates the node's API server certificate. cctl pins its fingerprint, but other clients verify the name and dates. It
 * is created once, before the node has a hostname, address or reliable clock, so it uses a random name and is valid
 * from the year 2000.
 */
export function createNodeCertificate(input: ServerCertificateOptions): Promise<CertificateAndKey> {
  const name = `${Buffer.from(input.random.bytes(8)).toString("hex")}.corium.internal`;
  const also = [...new Set([input.hostname, COMMON_NODE_SERVER_NAME])];
  return createSelfSignedServerCertificate(input, { name, also, notBeforeMs: Date.UTC(2000, 0, 1) });
}

export async function createSelfSignedServerCertificate(
  input: ServerCertificateOptions,
  {
    name,
    also,
    notBeforeMs,
  }: { readonly name: string; readonly also: readonly string[]; readonly notBeforeMs: number },
): Promise<CertificateAndKey> {
  const keys = await generateP256KeyPair();
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    name: [{ CN: [name] }],
    serialNumber: generateCertificateSerial(input.random),
    notBefore: new Date(Math.min(notBeforeMs, input.nowMs)),
    notAfter: new Date(input.nowMs + SERVER_CERTIFICATE_LIFETIME_YEARS * YEAR_MS),
    signingAlgorithm: ALGORITHM,
    keys,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth], false),
      new x509.SubjectAlternativeNameExtension([name, ...also].map((value) => ({ type: "dns", value }))),
    ],
  });
  return exportCertificateAndKey(certificate, keys.privateKey);
}

/** Generates an exportable P-256 key pair. */
export async function generateP256KeyPair(): Promise<CryptoKeyPair> {
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  if (!("privateKey" in keys)) throw new Error("ECDSA key generation did not return a key pair");
  return keys;
}

async function importKey(pem: string): Promise<CryptoKey> {
  return crypto.subtle.importKey("pkcs8", x509.PemConverter.decodeFirst(pem), ALGORITHM, false, ["sign"]);
}

/**
 * Generates a serial number of 16 random bytes. The first byte is 0x40–0x7f, so the number is positive and DER never
 * shortens it.
 */
export function generateCertificateSerial(random: RandomSource): string {
  const bytes = random.bytes(16);
  bytes[0] = 0x40 | ((bytes[0] ?? 0) & 0x3f);
  return Buffer.from(bytes).toString("hex");
}

export async function exportCertificateAndKey(
  certificate: { toString(format: "pem"): string },
  key: CryptoKey,
): Promise<CertificateAndKey> {
  const der = await crypto.subtle.exportKey("pkcs8", key);
  return {
    certificate: `${certificate.toString("pem")}\n`,
    privateKey: `${x509.PemConverter.encode(der, "PRIVATE KEY")}\n`,
  };
}
