/** Recognizes base64 where PEM is expected. Kubeconfigs, Kubernetes Secrets and Talos hold certificates in that form. */

/** Returns the PEM text that `text` encodes in base64, or undefined if it is anything else. */
export function decodeBase64Pem(text: string): string | undefined {
  if (!/^[A-Za-z0-9+/=\s]+$/.test(text)) return undefined;
  const decoded = Buffer.from(text, "base64").toString();
  return decoded.includes("-----BEGIN ") ? decoded : undefined;
}

/** Returns the hint for text that should be a PEM certificate, if it is base64 instead. */
export function findBase64CertificateHint(text: string): string | undefined {
  const pem = decodeBase64Pem(text);
  if (pem?.includes("PRIVATE KEY-----") === true)
    return "this is base64 that contains a private key: treat the key as compromised, and use only a PEM certificate";
  if (pem !== undefined) return "this is PEM encoded in base64: decode it with `base64 -d`, and use the result";
  return /^\s*MII[A-Za-z0-9+/=\s]{100,}$/.test(text)
    ? "this is base64 without BEGIN and END lines: convert it with `base64 -d | openssl x509 -inform der`"
    : undefined;
}
