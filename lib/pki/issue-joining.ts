/** Creates client credentials for the Kubernetes API. */
import { createPrivateKey } from "node:crypto";
import type { RandomSource } from "../core/ports.ts";
import { generateP256KeyPair, generateCertificateSerial, exportCertificateAndKey } from "./issue.ts";
import type { CertificateAndKey } from "./model.ts";
import { x509 } from "./x509.ts";

/**
 * The lifetime of the credentials that a joining node uses to query its cluster. They stay in memory only, and k0s
 * creates its own afterwards.
 */
const LIFETIME_MS = 10 * 60_000;
/** Certificates are backdated because this node's clock may be ahead of the cluster's. */
const BACKDATE_MS = 60 * 60_000;

interface ClusterCertRequest {
  /** The k0s cluster CA. Its key may be RSA in PKCS #1, or another format that OpenSSL reads. */
  readonly authority: CertificateAndKey;
  readonly name: string;
  readonly nowMs: number;
  readonly random: RandomSource;
}

/**
 * Issues a short-lived system:masters client certificate for reading the cluster. It is signed by the cluster CA, which
 * a controller token gives access to.
 */
export const issueTemporaryAdminCert = (input: ClusterCertRequest): Promise<CertificateAndKey> =>
  issueClusterClientCert({ ...input, groups: ["system:masters"], notAfterMs: input.nowMs + LIFETIME_MS });

export async function issueClusterClientCert(
  input: ClusterCertRequest & { readonly groups: readonly string[]; readonly notAfterMs: number },
): Promise<CertificateAndKey> {
  const keys = await generateP256KeyPair();
  const issuer = new x509.X509Certificate(input.authority.certificate);
  const certificate = await x509.X509CertificateGenerator.create({
    subject: [{ CN: [input.name] }, ...input.groups.map((group) => ({ O: [group] }))],
    issuer: issuer.subjectName,
    serialNumber: generateCertificateSerial(input.random),
    notBefore: new Date(input.nowMs - BACKDATE_MS),
    notAfter: new Date(input.notAfterMs),
    publicKey: keys.publicKey,
    signingKey: await importAuthorityKey(input.authority.privateKey),
    extensions: [
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.clientAuth], false),
    ],
  });
  return exportCertificateAndKey(certificate, keys.privateKey);
}

async function importAuthorityKey(pem: string): Promise<CryptoKey> {
  const key = createPrivateKey(pem);
  const algorithm =
    key.asymmetricKeyType === "rsa"
      ? { name: "RSASSA-PKCS1-v1_5", hash: "SHA-256" }
      : { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
  const der = new Uint8Array(key.export({ type: "pkcs8", format: "der" }));
  return crypto.subtle.importKey("pkcs8", der, algorithm, false, ["sign"]);
}

/**
 * Creates a key and a certificate signing request for a kubelet with this name, in the form that the cluster approves
 * automatically.
 */
export async function createKubeletCsr(
  name: string,
): Promise<{ readonly request: string; readonly privateKey: string }> {
  const keys = await generateP256KeyPair();
  const request = await x509.Pkcs10CertificateRequestGenerator.create({
    name: [{ O: ["system:nodes"] }, { CN: [`system:node:${name}`] }],
    keys,
    signingAlgorithm: { name: "ECDSA", hash: "SHA-256" },
  });
  const { privateKey } = await exportCertificateAndKey(request, keys.privateKey);
  return { request: `${request.toString("pem")}\n`, privateKey };
}
