/**
 * Builds a certificate ledger entry from a PEM certificate, parsing it the same way as a node does. This has no side
 * effects.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { parseOperatorCa } from "../../lib/pki/authority.ts";
import { pemCertificateToDer } from "../../lib/pki/fingerprint.ts";
import { verifyClientCertificate } from "../../lib/pki/verify.ts";
import type { CertificateLedgerEntry } from "./revocation-model.ts";

export function ledgerEntryFromPem(pem: string, operatorCA: string): Result<CertificateLedgerEntry, AppError> {
  const authority = parseOperatorCa(operatorCA);
  if (!authority.ok) return authority;
  const der = pemCertificateToDer(pem);
  if (der === undefined) return fail("certificate", "the file contains no PEM certificate");
  const identity = verifyClientCertificate(der, authority.value);
  if (!identity.ok) {
    const { code, message } = identity.error;
    return fail("certificate", code === "wrong-ca" ? "the certificate was not issued by your operator CA" : message);
  }
  const { issuer, serial, name, role, notAfterMs } = identity.value;
  const expires = new Date(notAfterMs).toISOString();
  return ok({ issuer, serial, name, ...(role === undefined ? {} : { role }), expires });
}
