import { createPrivateKey, X509Certificate } from "node:crypto";

import type * as types from "@peculiar/x509";

import type { AppError } from "../core/app-error.ts";
import { fail } from "../core/app-error.ts";
import type { OperatorRole } from "../core/operator-role.ts";
import { OPERATOR_ROLES, OPERATOR_ROLE_PREFIX } from "../core/operator-role.ts";
import type { Result } from "../core/result.ts";
import { ok } from "../core/result.ts";
import type { OperatorCa } from "./authority.ts";
import { formatCertExpiredMessage, SET_CLOCK_HINT } from "./authority.ts";
import { fingerprintOfDer } from "./fingerprint.ts";
import type { ClientCertificateIdentity } from "./model.ts";
import { normalizeCertificateSerial } from "./serial.ts";
import { x509 } from "./x509.ts";

const CLIENT_AUTH = "1.3.6.1.5.5.7.3.2";
/**
 * The extensions that may be marked critical: basic constraints, key usage, extended key usage, alternative names and
 * the two key identifiers.
 */
const KNOWN_CRITICAL = new Set(["2.5.29.19", "2.5.29.15", "2.5.29.37", "2.5.29.17", "2.5.29.14", "2.5.29.35"]);
const REISSUE_HINT = "issue a new certificate with `cctl pki issue`";

/**
 * Verifies the properties of a client certificate that cannot change during a connection: the operator CA's signature,
 * the purpose and the format. The runtime's `authorized` flag is not used, because it has been wrong before. The
 * subject is read only after the signature is verified. notBefore is ignored because node clocks may lag.
 */
export function verifyClientCertificate(
  der: Uint8Array,
  authority: OperatorCa,
): Result<ClientCertificateIdentity, AppError> {
  let certificate: X509Certificate;
  let parsed: types.X509Certificate;
  try {
    certificate = new X509Certificate(der);
    parsed = new x509.X509Certificate(new Uint8Array(certificate.raw));
  } catch {
    return fail("certificate-unreadable", "failed to parse the client certificate");
  }
  if (!certificate.checkIssued(authority.certificate) || !certificate.verify(authority.certificate.publicKey)) {
    return fail("wrong-ca", "the client certificate was not issued by this node's operator CA", {
      hint: `this node trusts the CA ${authority.fingerprint}`,
    });
  }
  const hash = "hash" in parsed.signatureAlgorithm ? parsed.signatureAlgorithm.hash : undefined;
  if (hash !== undefined && /SHA-1$|MD5/i.test(typeof hash === "string" ? hash : hash.name)) {
    return fail("weak-signature", "the client certificate is signed with a weak hash (SHA-1 or MD5)", {
      hint: REISSUE_HINT,
    });
  }
  const unknownExtension = parsed.extensions.find(
    (extension) => extension.critical && !KNOWN_CRITICAL.has(extension.type),
  );
  if (unknownExtension !== undefined) {
    return fail(
      "unknown-extension",
      `the client certificate has an unknown critical extension ${unknownExtension.type}`,
    );
  }
  if (parsed.getExtension<types.BasicConstraintsExtension>("2.5.29.19")?.ca === true) {
    return fail("not-a-client", "a CA certificate cannot be used as a client certificate", { hint: REISSUE_HINT });
  }
  const purposes = parsed.getExtension<types.ExtendedKeyUsageExtension>("2.5.29.37")?.usages ?? [];
  if (!purposes.some((purpose) => purpose === CLIENT_AUTH)) {
    return fail("no-client-auth", "the client certificate lacks the extended key usage clientAuth", {
      hint: REISSUE_HINT,
    });
  }
  const usage = parsed.getExtension<types.KeyUsagesExtension>("2.5.29.15");
  if (usage !== null && (usage.usages & x509.KeyUsageFlags.digitalSignature) === 0) {
    return fail("no-signature-usage", "the client certificate's key usage lacks digitalSignature", {
      hint: REISSUE_HINT,
    });
  }
  const role = highestRole(parsed.subjectName.getField("O"));
  return ok({
    name: parsed.subjectName.getField("CN")[0] ?? "",
    ...(role === undefined ? {} : { role }),
    fingerprint: fingerprintOfDer(certificate.raw),
    issuer: parsed.issuer,
    serial: normalizeCertificateSerial(parsed.serialNumber) ?? parsed.serialNumber.toLowerCase(),
    notAfterMs: parsed.notAfter.getTime(),
  });
}

export interface ExpiryAndRevocationContext {
  /**
   * The later of the wall clock and the recorded time floor, so that setting the clock back cannot revive an expired
   * certificate.
   */
  readonly nowMs: number;
  readonly isRevoked: (issuer: string, serial: string) => boolean;
}

/** Checks expiry and revocation, which can change between two requests on the same connection. */
export function checkExpiryAndRevocation(
  identity: ClientCertificateIdentity,
  authority: OperatorCa,
  validity: ExpiryAndRevocationContext,
): Result<void, AppError> {
  if (identity.notAfterMs <= validity.nowMs) {
    return fail(
      "certificate-expired",
      formatCertExpiredMessage("the client certificate", identity.notAfterMs, validity.nowMs),
      {
        hint: `if the node's clock is correct, ${REISSUE_HINT}; otherwise ${SET_CLOCK_HINT}`,
      },
    );
  }
  if (authority.notAfterMs <= validity.nowMs) {
    return fail(
      "ca-expired",
      formatCertExpiredMessage("this node's operator CA", authority.notAfterMs, validity.nowMs),
      {
        hint: `if the node's clock is correct, set a new CA on its console; otherwise ${SET_CLOCK_HINT}`,
      },
    );
  }
  if (validity.isRevoked(identity.issuer, identity.serial)) {
    return fail("revoked", "the client certificate was revoked", {
      hint: `someone with the CA key can ${REISSUE_HINT}`,
    });
  }
  return ok(undefined);
}

/**
 * Returns the role that a certificate states, without verifying it. A node trusts the role only after
 * `verifyClientCertificate`.
 */
export const readUnverifiedRole = (pem: string): OperatorRole | undefined =>
  highestRole(new x509.X509Certificate(pem).subjectName.getField("O"));

function highestRole(organizations: readonly string[]): OperatorRole | undefined {
  return OPERATOR_ROLES.findLast((role) => organizations.includes(`${OPERATOR_ROLE_PREFIX}${role}`));
}

/** Returns true if the PEM private key belongs to the PEM certificate. */
export function keyMatchesCertificate(certificate: string, privateKey: string): boolean {
  try {
    return new X509Certificate(certificate).checkPrivateKey(createPrivateKey(privateKey));
  } catch {
    return false;
  }
}
