/** Creates test clients, both valid ones and ones that must be refused, with the response that each should get. */
import { realRandom } from "../../lib/host/random.ts";
import type { OperatorRole } from "../../lib/core/operator-role.ts";
import { issueClientCertificate, createOperatorCa } from "../../lib/pki/issue.ts";
import type { CertificateAndKey } from "../../lib/pki/model.ts";
import { x509 } from "../../lib/pki/x509.ts";

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;
const MALLORY = "CN=mallory, O=corium:admin";
const DAY_MS = 86_400_000;

export interface RogueClient {
  readonly kind: string;
  readonly credentials?: CertificateAndKey;
  /** The `reason` expected in the 401 response. */
  readonly reason: string;
}

export interface ValidClient {
  readonly name: string;
  readonly role: OperatorRole;
  readonly credentials: CertificateAndKey;
}

export interface TestClientSet {
  readonly authority: CertificateAndKey;
  readonly rogues: readonly RogueClient[];
  readonly good: readonly ValidClient[];
  /** A certificate that is valid except for being revoked. */
  readonly revoked: CertificateAndKey;
}

interface CertificateOptions {
  /** The signing key pair. If absent, the certificate is self-signed. */
  readonly signer?: CertificateAndKey;
  readonly subject?: string;
  readonly notAfterMs?: number;
  readonly purposes?: readonly string[];
  readonly isAuthority?: boolean;
}

/** Creates a certificate with arbitrary properties, signed by the given key. */
async function craft(nowMs: number, options: CertificateOptions): Promise<CertificateAndKey> {
  const keys = (await crypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"])) as CryptoKeyPair;
  const { signer } = options;
  const signerKey = signer === undefined ? undefined : x509.PemConverter.decodeFirst(signer.privateKey);
  const certificate = await x509.X509CertificateGenerator.create({
    subject: options.subject ?? MALLORY,
    issuer: signer === undefined ? MALLORY : new x509.X509Certificate(signer.certificate).subject,
    notBefore: new Date(nowMs - 2 * DAY_MS),
    notAfter: new Date(options.notAfterMs ?? nowMs + DAY_MS),
    signingAlgorithm: ALGORITHM,
    publicKey: keys.publicKey,
    signingKey:
      signerKey === undefined
        ? keys.privateKey
        : await crypto.subtle.importKey("pkcs8", signerKey, ALGORITHM, false, ["sign"]),
    extensions: [
      new x509.ExtendedKeyUsageExtension([...(options.purposes ?? [x509.ExtendedKeyUsage.clientAuth])]),
      new x509.BasicConstraintsExtension(options.isAuthority === true, undefined, true),
    ],
  });
  return {
    certificate: `${certificate.toString("pem")}\n`,
    privateKey: x509.PemConverter.encode(await crypto.subtle.exportKey("pkcs8", keys.privateKey), "PRIVATE KEY"),
  };
}

export async function createTestClientSet(nowMs: number): Promise<TestClientSet> {
  const authority = await createOperatorCa({ commonName: "operators", nowMs, random: realRandom });
  // This CA has the same name as the real one and differs only in its key.
  const other = await createOperatorCa({ commonName: "operators", nowMs, random: realRandom });
  const issue = (signer: CertificateAndKey, name: string, role: OperatorRole): Promise<CertificateAndKey> =>
    issueClientCertificate({ authority: signer, name, role, nowMs, random: realRandom });
  const good = await Promise.all(
    (["readonly", "operator", "admin"] as const).flatMap((role) =>
      [1, 2].map(async (number): Promise<ValidClient> => {
        const name = `${role}${number}`;
        return { name, role, credentials: await issue(authority, name, role) };
      }),
    ),
  );
  const revoked = await issue(authority, "revoked", "admin");
  const unrelatedCa = await createOperatorCa({ commonName: "admin1", nowMs, random: realRandom });
  const admin = good.find(({ role }) => role === "admin")?.credentials ?? revoked;
  const purpose = x509.ExtendedKeyUsage;
  const rogues: readonly RogueClient[] = [
    { kind: "no certificate", reason: "no-certificate" },
    { kind: "another CA", credentials: await issue(unrelatedCa, "admin1", "admin"), reason: "wrong-ca" },
    { kind: "another CA of the same name", credentials: await issue(other, "admin1", "admin"), reason: "wrong-ca" },
    { kind: "self-signed", credentials: await craft(nowMs, {}), reason: "wrong-ca" },
    { kind: "signed by an operator", credentials: await craft(nowMs, { signer: admin }), reason: "wrong-ca" },
    {
      kind: "expired",
      credentials: await craft(nowMs, { signer: authority, notAfterMs: nowMs - 1_000 }),
      reason: "certificate-expired",
    },
    {
      kind: "without clientAuth",
      credentials: await craft(nowMs, { signer: authority, purposes: [purpose.serverAuth] }),
      reason: "no-client-auth",
    },
    {
      kind: "a CA below the operators' CA",
      credentials: await craft(nowMs, { signer: authority, isAuthority: true }),
      reason: "not-a-client",
    },
    { kind: "revoked", credentials: revoked, reason: "revoked" },
  ];
  return { authority, rogues, good, revoked };
}
