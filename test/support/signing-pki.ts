/** Issues release signing certificates with chosen properties, as an organization's CA would. */
import { KeyObject, randomBytes } from "node:crypto";
import type * as types from "@peculiar/x509";
import { x509 } from "../../lib/pki/x509.ts";
import { DAY_MS } from "./releases.ts";

export interface TestSigningCertificate {
  readonly certificate: string;
  readonly privateKey: string;
  readonly name: string;
  readonly keys: CryptoKeyPair;
}

export interface TestSigningOptions {
  /** Without an issuer, the certificate is self-signed. */
  readonly issuer?: TestSigningCertificate;
  readonly isCa?: boolean;
  readonly usages?: readonly ("codeSigning" | "emailProtection")[];
  readonly notBeforeMs?: number;
  readonly notAfterMs?: number;
}

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };

export async function issueSigningCertificate(
  commonName: string,
  options: TestSigningOptions = {},
): Promise<TestSigningCertificate> {
  const { issuer, isCa = false, usages, notBeforeMs = 0, notAfterMs = Date.now() + 365 * DAY_MS } = options;
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  const name = `CN=${commonName}`;
  const issuerKeys = issuer?.keys ?? keys;
  const extensions: types.Extension[] = [
    new x509.BasicConstraintsExtension(isCa, undefined, true),
    await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    await x509.AuthorityKeyIdentifierExtension.create(issuerKeys.publicKey),
  ];
  if (usages !== undefined)
    extensions.push(new x509.ExtendedKeyUsageExtension(usages.map((usage) => x509.ExtendedKeyUsage[usage])));
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: `01${randomBytes(8).toString("hex")}`,
    subject: name,
    issuer: issuer?.name ?? name,
    notBefore: new Date(notBeforeMs),
    notAfter: new Date(notAfterMs),
    signingAlgorithm: ALGORITHM,
    publicKey: keys.publicKey,
    signingKey: issuerKeys.privateKey,
    extensions,
  });
  const privateKey = KeyObject.from(keys.privateKey).export({ type: "pkcs8", format: "pem" }).toString();
  return { certificate: `${certificate.toString("pem")}\n`, privateKey, name, keys };
}
