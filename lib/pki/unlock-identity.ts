/** Links the TLS identity of a locked node to the node's own, so that a client with the usual pin can verify it. */
import { X509Certificate, createPrivateKey, sign, verify } from "node:crypto";

/** The name in the certificate of every locked node. It tells a client why the fingerprint differs from its pin. */
export const LOCKED_NODE_CERTIFICATE_NAME = "locked.corium.invalid";

const messageToSign = (unlockFingerprint: string): Buffer => Buffer.from(`corium unlock identity ${unlockFingerprint}`);

export const signUnlockIdentity = (unlockFingerprint: string, nodePrivateKey: string): string =>
  sign("sha256", messageToSign(unlockFingerprint), createPrivateKey(nodePrivateKey)).toString("base64");

export function isUnlockIdentitySigned(
  unlockFingerprint: string,
  { nodeCertificate, signature }: { readonly nodeCertificate: string; readonly signature: string },
): boolean {
  try {
    const { publicKey } = new X509Certificate(nodeCertificate);
    return verify("sha256", messageToSign(unlockFingerprint), publicKey, Buffer.from(signature, "base64"));
  } catch {
    return false;
  }
}
