/**
 * Proves that the sender has admin access under a CA. It consists of an admin certificate from that CA and a signature
 * over the node's nonce.
 */
import { createPrivateKey, sign, verify, X509Certificate } from "node:crypto";
import { type AppError, fail } from "../core/app-error.ts";
import { ok, type Result } from "../core/result.ts";
import { type OperatorCa, validateNewOperatorCa } from "./authority.ts";
import { checkExpiryAndRevocation, verifyClientCertificate, type ExpiryAndRevocationContext } from "./verify.ts";

export interface CaRotationProof {
  /** The admin certificate in PEM. */
  readonly certificate: string;
  /** The ECDSA signature with SHA-256, as base64 of its DER encoding. */
  readonly signature: string;
}

/** Prefixes the nonce, so that a signature made for another purpose cannot be reused here. */
const messageToSign = (nonce: string): Buffer => Buffer.from(`corium ca rotate ${nonce}`);

export const signCaRotationProof = (
  nonce: string,
  { certificate, privateKey }: { readonly certificate: string; readonly privateKey: string },
): CaRotationProof => ({
  certificate,
  signature: sign("sha256", messageToSign(nonce), createPrivateKey(privateKey)).toString("base64"),
});

const ADMIN_CERTIFICATE_HINT =
  "use an admin certificate issued by the new CA: run cctl pki issue --role admin with that CA";

/** Verifies that an admin of the new CA requested the rotation, and returns that CA. */
export function verifyCaRotationProof(
  {
    operatorCA,
    proof,
    nonce,
  }: { readonly operatorCA: string; readonly proof: CaRotationProof; readonly nonce: string },
  validity: ExpiryAndRevocationContext,
): Result<OperatorCa, AppError> {
  const authority = validateNewOperatorCa(operatorCA, validity.nowMs);
  if (!authority.ok) return authority;
  let certificate: X509Certificate;
  try {
    certificate = new X509Certificate(proof.certificate);
  } catch {
    return fail("proof", "proof.certificate is not a valid PEM certificate", { hint: ADMIN_CERTIFICATE_HINT });
  }
  const identity = verifyClientCertificate(new Uint8Array(certificate.raw), authority.value);
  if (!identity.ok)
    return fail(
      "proof",
      `proof.certificate is not a valid client certificate of the new CA: ${identity.error.message}`,
      {
        hint: ADMIN_CERTIFICATE_HINT,
      },
    );
  const stillValid = checkExpiryAndRevocation(identity.value, authority.value, validity);
  if (!stillValid.ok)
    return fail("proof", `proof.certificate is no longer valid: ${stillValid.error.message}`, {
      hint: ADMIN_CERTIFICATE_HINT,
    });
  if (identity.value.role !== "admin") {
    return fail(
      "proof",
      `proof.certificate has the role ${identity.value.role ?? "none"}, but must have admin so that someone can still administer the node after the CA rotation`,
      {
        hint: ADMIN_CERTIFICATE_HINT,
      },
    );
  }
  const isSigned = verify(
    "sha256",
    messageToSign(nonce),
    certificate.publicKey,
    Buffer.from(proof.signature, "base64"),
  );
  return isSigned
    ? ok(authority.value)
    : fail("proof", "proof.signature is not a valid signature of this node's nonce by the key of proof.certificate", {
        hint: "request a new nonce (GET /v1/ca/rotate); a nonce is valid for one attempt, on this node only, for ten minutes",
      });
}
