/**
 * Builds a certificate ledger entry from a PEM certificate, parsing it the same way as a node does. This has no side
 * effects.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { parseAuthority } from "../../lib/pki/authority.ts";
import { derOfPem } from "../../lib/pki/fingerprint.ts";
import { readClient } from "../../lib/pki/verify.ts";
import type { Entry } from "./revocation-model.ts";

export function entryOf(pem: string, operatorCA: string): Result<Entry, AppError> {
  const authority = parseAuthority(operatorCA);
  if (!authority.ok) return authority;
  const der = derOfPem(pem);
  if (der === undefined) return fail("certificate", "it holds no certificate in PEM");
  const identity = readClient(der, authority.value);
  if (!identity.ok) {
    const { code, message } = identity.error;
    return fail("certificate", code === "wrong-ca" ? "it was not issued by the CA of this store" : message);
  }
  const { issuer, serial, name, role, notAfterMs } = identity.value;
  const expires = new Date(notAfterMs).toISOString();
  return ok({ issuer, serial, name, ...(role === undefined ? {} : { role }), expires });
}
