import type { OperatorRole } from "../core/operator-role.ts";

/** A certificate and its private key, both in PEM. The key is in PKCS #8. */
export interface CertificateAndKey {
  readonly certificate: string;
  readonly privateKey: string;
}

/** The identity in a verified client certificate. */
export interface ClientCertificateIdentity {
  /** The subject's common name (CN). */
  readonly name: string;
  /** The highest role among the subject's O fields. Absent if none of them names a role. */
  readonly role?: OperatorRole;
  /** The certificate's fingerprint: `SHA256:` plus the unpadded base64 of its SHA-256. */
  readonly fingerprint: string;
  /**
   * The issuer name in RFC 4514 form. Together with `serial` in lower-case hex, it identifies the certificate for
   * revocation.
   */
  readonly issuer: string;
  readonly serial: string;
  readonly notAfterMs: number;
}

/** Identifies a client certificate in a list of revocations. */
export type CertificateId = Pick<ClientCertificateIdentity, "issuer" | "serial">;

/**
 * Every new node certificate has this name, so that one Prometheus job can verify them all. Most older certificates have
 * it too, because it is the image's host name.
 */
export const COMMON_NODE_SERVER_NAME = "corium";
