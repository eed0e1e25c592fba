/**
 * Selects the certificates for `cctl pki revoke` by name, file or serial number. The operator's own certificate is
 * never selected.
 */
import { isCertificateEntry } from "../../../api/revoked-keys.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { ok, type Result } from "../../../lib/core/result.ts";
import { normalizeCertificateSerial } from "../../../lib/pki/serial.ts";
import type { ParsedArguments } from "../../../lib/core/arguments.ts";
import type { CctlContext } from "../../cli/context.ts";
import { escapeControlChars } from "../../output/printable.ts";
import { ledgerEntryFromPem } from "../../store/revocation-entry.ts";
import {
  type CertificateLedgerEntry,
  isSameLedgerEntry,
  type CertificateLedger,
  formatCertificateHolders,
} from "../../store/revocation-model.ts";
import { INCOMPLETE_LEDGER_NOTE } from "./report.ts";
import { readStdinText, readUserText } from "../../store/user-text.ts";

export interface RevocationContext {
  readonly operatorCA: string;
  /** The operator's own certificate, from this cctl store. */
  readonly own: CertificateLedgerEntry;
  readonly ledger: CertificateLedger;
}

const UNLISTED_HINT =
  "revoke an unlisted certificate with --file FILE or --serial HEX; if you have neither, run `cctl pki rotate-ca`";

/**
 * Returns the selected certificates, using their ledger entries where they exist. The list is empty if no selector was
 * given.
 */
export async function selectCertificatesToRevoke(
  context: CctlContext,
  { positionals: [name], flags }: ParsedArguments,
  revoker: RevocationContext,
): Promise<Result<readonly CertificateLedgerEntry[], AppError>> {
  const [file, serial] = [flags.get("file"), flags.get("serial")];
  if ([name, file, serial].filter((selector) => selector !== undefined).length > 1) {
    return fail("usage", "pki revoke takes only one of NAME, --file FILE and --serial HEX");
  }
  let found: Result<readonly CertificateLedgerEntry[], AppError> = ok([]);
  if (name !== undefined) found = byName(context, name, revoker);
  if (file !== undefined) found = await byFile(context, file, revoker);
  if (serial !== undefined) found = bySerial(serial, revoker);
  if (!found.ok) return found;
  const others = found.value.filter((entry) => !isSameLedgerEntry(entry, revoker.own));
  if (others.length < found.value.length) {
    const ownDescription = "the client certificate that you are using";
    if (others.length === 0) {
      return fail("own-certificate", `cannot revoke ${ownDescription}; nothing was revoked`, {
        hint: "run `cctl pki issue` to get a new certificate, then revoke this one",
      });
    }
    context.io.err(`cctl: not revoking ${ownDescription}: ${revoker.own.serial}\n`);
  }
  return ok(others.map((entry) => revoker.ledger.certificates.find((one) => isSameLedgerEntry(one, entry)) ?? entry));
}

function byName(
  { io }: CctlContext,
  name: string,
  { ledger, own }: RevocationContext,
): Result<readonly CertificateLedgerEntry[], AppError> {
  const all = [
    ...ledger.certificates.filter((entry) => isCertificateEntry(entry) && !isSameLedgerEntry(entry, own)),
    own,
  ];
  const exact = all.filter((entry) => entry.name === name);
  const named = exact.length > 0 ? exact : all.filter((entry) => entry.name?.toLowerCase() === name.toLowerCase());
  if (named.length === 0) {
    return fail("no-such-name", `no certificate found for '${name}'; nothing was revoked`, {
      details: [`known names: ${formatCertificateHolders(all)}`, ...(ledger.isWhole ? [] : [INCOMPLETE_LEDGER_NOTE])],
      hint: UNLISTED_HINT,
    });
  }
  if (!ledger.isWhole) {
    io.err(
      `cctl: warning: ${escapeControlChars(name)} may have more certificates: ${INCOMPLETE_LEDGER_NOTE}\n  hint: ${UNLISTED_HINT}\n`,
    );
  }
  return ok(named);
}

async function byFile(
  context: CctlContext,
  file: string,
  revoker: RevocationContext,
): Promise<Result<readonly CertificateLedgerEntry[], AppError>> {
  const text = file === "-" ? await readStdinText(context.io) : await readUserText(context.files, file);
  const entry = text.ok ? ledgerEntryFromPem(text.value, revoker.operatorCA) : text;
  if (entry.ok) return ok([entry.value]);
  return fail("certificate", `cannot revoke ${file}`, {
    cause: entry.error,
    hint: "pass the client.crt file from the certificate holder's client directory (default: ~/.corium)",
  });
}

function bySerial(text: string, { own }: RevocationContext): Result<readonly CertificateLedgerEntry[], AppError> {
  const serial = normalizeCertificateSerial(text);
  if (serial !== undefined) return ok([{ issuer: own.issuer, serial }]);
  return fail(
    "usage",
    `invalid serial number '${text}': expected hexadecimal, as printed by \`cctl pki show\` or \`openssl x509 -serial\``,
  );
}
