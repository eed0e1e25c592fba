import { appError } from "../../../lib/core/app-error.ts";
import type { OperatorCa } from "../../../lib/pki/authority.ts";
import { verifyClientCertificate } from "../../../lib/pki/verify.ts";
import type { Authenticator } from "../caller.ts";

const NO_CERTIFICATE_ERROR = appError("no-certificate", "no client certificate was presented", {
  hint: "use a certificate from `cctl pki issue`",
});

/**
 * Identifies the callers of a locked node. Validity dates are ignored, because a new motherboard has the wrong time.
 * Revocations are unknown, because they are in the encrypted database.
 */
export function createLockedNodeAuthenticator(authority: OperatorCa): Authenticator {
  const trustedCas = { pinned: authority };
  return (credentials) => {
    const { certificate, address } = credentials;
    if (certificate === undefined) return { kind: "refused", error: NO_CERTIFICATE_ERROR };
    credentials.verdict ??= { of: trustedCas, authority, identity: verifyClientCertificate(certificate, authority) };
    const { identity } = credentials.verdict;
    if (!identity.ok) return { kind: "refused", error: identity.error };
    const { name, role, fingerprint } = identity.value;
    if (role === undefined) return { kind: "no-role", name, fingerprint };
    return { kind: "operator", role, requester: { kind: "operator", name, role, fingerprint, address } };
  };
}
