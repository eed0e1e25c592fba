/** Gives a certificate other dates, so that tests can let it expire without changing a clock. */
import { createPrivateKey } from "node:crypto";
import { x509 } from "../../lib/pki/x509.ts";

/** Signs the first certificate in `pem` again with its issuer's key. A private key in the same text is kept. */
export async function redateCertificate(pem: string, issuerKey: string, fromMs: number, toMs: number): Promise<string> {
  const [block = ""] = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/.exec(pem) ?? [];
  const { subjectName, issuerName, publicKey, extensions } = new x509.X509Certificate(block);
  const key = createPrivateKey(issuerKey);
  const algorithm =
    key.asymmetricKeyType === "rsa" ? { name: "RSASSA-PKCS1-v1_5" } : { name: "ECDSA", namedCurve: "P-256" };
  const der = new Uint8Array(key.export({ type: "pkcs8", format: "der" }));
  const redated = await x509.X509CertificateGenerator.create({
    subject: subjectName,
    issuer: issuerName,
    notBefore: new Date(fromMs),
    notAfter: new Date(toMs),
    publicKey,
    extensions,
    signingKey: await crypto.subtle.importKey("pkcs8", der, { ...algorithm, hash: "SHA-256" }, false, ["sign"]),
  });
  return pem.replace(block, redated.toString("pem"));
}
