import { createHash } from "node:crypto";

/**
 * Returns a certificate's fingerprint in OpenSSH style: `SHA256:` plus the unpadded base64 of the SHA-256 of its DER.
 */
export function fingerprintOfDer(der: Uint8Array): string {
  return `SHA256:${createHash("sha256").update(der).digest("base64").replaceAll("=", "")}`;
}

/** Returns the DER of the first certificate in a PEM text, or undefined if there is none. */
export function pemCertificateToDer(pem: string): Uint8Array | undefined {
  const block = /-----BEGIN CERTIFICATE-----([A-Za-z0-9+/=\s]+)-----END CERTIFICATE-----/.exec(pem)?.[1];
  return block === undefined ? undefined : Buffer.from(block, "base64");
}

export function fingerprintOfPem(pem: string): string | undefined {
  const der = pemCertificateToDer(pem);
  return der === undefined ? undefined : fingerprintOfDer(der);
}
