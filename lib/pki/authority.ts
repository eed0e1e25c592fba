import { X509Certificate } from "node:crypto";

import type * as types from "@peculiar/x509";

import type { AppError } from "../core/app-error.ts";
import { findBase64CertificateHint } from "../core/base64-pem.ts";
import { fail } from "../core/app-error.ts";
import { createLastValueCache } from "../core/memoize.ts";
import type { Result } from "../core/result.ts";
import { ok } from "../core/result.ts";
import { formatTooLarge } from "../core/size.ts";
import { fingerprintOfDer } from "./fingerprint.ts";
import { x509 } from "./x509.ts";

/** A parsed operator CA certificate, ready for verifying client certificates. */
export interface OperatorCa {
  readonly certificate: X509Certificate;
  readonly pem: string;
  readonly subject: string;
  readonly fingerprint: string;
  readonly notAfterMs: number;
}

const MAX_PEM_CHARS = 64 * 1024;

/** Parsing takes milliseconds, and a process usually has only one CA. */
const lastParsed = createLastValueCache<Result<OperatorCa, AppError>>();

/**
 * Parses text that must be exactly one PEM CA certificate with keyCertSign. Expiry is not checked, because an already
 * trusted CA must stay readable. Use `validateNewOperatorCa` for a CA that is about to be trusted.
 */
export function parseOperatorCa(pem: string): Result<OperatorCa, AppError> {
  if (pem.length > MAX_PEM_CHARS)
    return fail("ca-too-large", formatTooLarge("the operator CA", Buffer.byteLength(pem), MAX_PEM_CHARS));
  if (/-----BEGIN [A-Z ]*PRIVATE KEY-----/.test(pem)) {
    return fail(
      "ca-private-key",
      "the operator CA includes its private key, which must now be considered compromised",
      {
        hint: "create a new CA with `cctl pki init`, and send only its certificate",
      },
    );
  }
  const blocks = [...pem.matchAll(/-----BEGIN ([A-Z0-9 ]+)-----/g)].map((match) => match[1]);
  if (blocks.length !== 1 || blocks[0] !== "CERTIFICATE") {
    const message = `the operator CA must be exactly one PEM certificate, got ${blocks.length} PEM blocks`;
    const hint = findBase64CertificateHint(pem);
    return fail("ca-count", message, hint === undefined ? {} : { hint });
  }
  return lastParsed(pem, () => parseCaCertificate(pem));
}

function parseCaCertificate(pem: string): Result<OperatorCa, AppError> {
  let certificate: X509Certificate;
  let parsed: types.X509Certificate;
  try {
    certificate = new X509Certificate(pem);
    parsed = new x509.X509Certificate(certificate.raw);
  } catch {
    return fail("ca-unreadable", "the operator CA is not a valid certificate");
  }
  const constraints = parsed.getExtension<types.BasicConstraintsExtension>("2.5.29.19");
  const usage = parsed.getExtension<types.KeyUsagesExtension>("2.5.29.15");
  if (constraints?.ca !== true) {
    return fail("ca-not-ca", "the operator CA is not a CA certificate", {
      hint: "send operator-ca.pem, not a client certificate",
    });
  }
  if (usage === null || (usage.usages & x509.KeyUsageFlags.keyCertSign) === 0) {
    return fail(
      "ca-no-cert-sign",
      "the operator CA cannot sign certificates: its key usage does not include keyCertSign",
    );
  }
  return ok({
    certificate,
    pem: `${pem.trim()}\n`,
    subject: parsed.subject,
    fingerprint: fingerprintOfDer(certificate.raw),
    notAfterMs: parsed.notAfter.getTime(),
  });
}

/**
 * Formats an expiry message with both the expiry time and the node's clock, so that the reader can tell if the clock is
 * wrong.
 */
export const formatCertExpiredMessage = (what: string, notAfterMs: number, nowMs: number): string =>
  `${what} expired at ${iso(notAfterMs)}; this node's clock says ${iso(nowMs)}`;

export const SET_CLOCK_HINT = "set the clock by pressing s on the node's console";

const iso = (ms: number): string => new Date(ms).toISOString();

/** Parses a CA that is about to be trusted, like `parseOperatorCa`, and also refuses it if it has expired. */
export function validateNewOperatorCa(pem: string, nowMs: number): Result<OperatorCa, AppError> {
  const authority = parseOperatorCa(pem);
  if (authority.ok && authority.value.notAfterMs <= nowMs) {
    return fail("ca-expired", formatCertExpiredMessage("the operator CA", authority.value.notAfterMs, nowMs), {
      hint: `if the node's clock is correct, create a new CA; otherwise ${SET_CLOCK_HINT}`,
    });
  }
  return authority;
}
