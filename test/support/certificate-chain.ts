/** Issues CAs and server certificates for tests, including invalid ones. */
import type { CertificateAndKey } from "../../lib/pki/model.ts";
import { x509 } from "../../lib/pki/x509.ts";

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
const DAY_MS = 86_400_000;

export interface TestCertificate extends CertificateAndKey {
  readonly name: string;
  readonly keys: CryptoKeyPair;
  readonly der: Buffer;
}

export interface TestCertificateOptions {
  /** If omitted, the certificate is self-signed. */
  readonly issuer?: TestCertificate;
  readonly isCa?: true;
  /** The subject alternative names. A server has `localhost` by default. */
  readonly hosts?: readonly string[];
  /** The first and last day of validity, relative to today. */
  readonly days?: readonly [number, number];
}

export async function issueTestCertificate(
  name: string,
  { issuer, isCa, hosts = isCa ? [] : ["localhost"], days = [-1, 36_500] }: TestCertificateOptions = {},
): Promise<TestCertificate> {
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  const names = hosts.map((value) => ({ type: /^[\d.]+$|:/.test(value) ? "ip" : "dns", value }) as const);
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: "7f",
    subject: `CN=${name}`,
    issuer: `CN=${issuer?.name ?? name}`,
    notBefore: new Date(Date.now() + days[0] * DAY_MS),
    notAfter: new Date(Date.now() + days[1] * DAY_MS),
    publicKey: keys.publicKey,
    signingKey: (issuer?.keys ?? keys).privateKey,
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.BasicConstraintsExtension(isCa === true, undefined, true),
      ...(names.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(names)]),
    ],
  });
  const privateKey = x509.PemConverter.encode(await crypto.subtle.exportKey("pkcs8", keys.privateKey), "PRIVATE KEY");
  return { name, keys, privateKey, certificate: `${certificate.toString()}\n`, der: Buffer.from(certificate.rawData) };
}

/** Returns what a server presents: its own certificate followed by the given CAs, and its key. */
export const presentChain = (server: TestCertificate, ...cas: readonly TestCertificate[]): CertificateAndKey => ({
  certificate: [server, ...cas].map(({ certificate }) => certificate).join(""),
  privateKey: server.privateKey,
});
