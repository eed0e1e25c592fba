/** Builds and formats the certificate list of `cctl pki show`. This module has no side effects. */
import { isCertificateEntry } from "../../../api/revoked-keys.ts";
import { groupKnownNodesByFingerprint, type PinnedNode } from "../../store/pins.ts";
import { escapeControlChars, formatAlignedTable } from "../../output/printable.ts";
import {
  type CertificateLedgerEntry,
  type CertificateLedger,
  revocationsMissedByNode,
  formatCertificateHolders,
} from "../../store/revocation-model.ts";

interface IssuedCertificate extends CertificateLedgerEntry {
  readonly state: "valid" | "ended" | "revoked";
}

export interface IssuedCertificatesReport {
  readonly issued: readonly IssuedCertificate[];
  /** False if certificates issued by an older cctl or from another store may be missing from the list. */
  readonly isListWhole: boolean;
  readonly unheard: readonly { readonly node: string; readonly of: string; readonly serials: readonly string[] }[];
}

export function buildIssuedCertificateReport(
  ledger: CertificateLedger,
  pins: readonly PinnedNode[],
  nowMs: number,
): IssuedCertificatesReport {
  const stateOf = ({ revoked, expires = "" }: CertificateLedgerEntry): IssuedCertificate["state"] =>
    revoked === undefined ? (Date.parse(expires) <= nowMs ? "ended" : "valid") : "revoked";
  return {
    issued: ledger.certificates.filter(isCertificateEntry).map((entry) => ({ ...entry, state: stateOf(entry) })),
    isListWhole: ledger.isWhole,
    unheard: groupKnownNodesByFingerprint(pins).flatMap(({ label, fingerprint }) => {
      const missed = revocationsMissedByNode(ledger, fingerprint);
      return missed.length === 0
        ? []
        : { node: label, of: formatCertificateHolders(missed), serials: missed.map(({ serial }) => serial) };
    }),
  };
}

export const INCOMPLETE_LEDGER_NOTE =
  "certificates issued by an older release or from another client directory are not listed";

const day = (time: string | undefined): string => time?.slice(0, 10) ?? "?";

export function formatCertificateTable(
  entries: readonly (CertificateLedgerEntry & Partial<IssuedCertificate>)[],
): string {
  const rows = entries.map(({ name = "?", role = "?", serial, expires, revoked, state = "" }) => [
    name,
    role,
    serial,
    day(expires),
    revoked === undefined ? state : `revoked on ${day(revoked)}`,
  ]);
  const hasState = rows.some((row) => row.at(-1) !== "");
  return formatAlignedTable(["NAME", "ROLE", "SERIAL", "EXPIRES", hasState ? "STATE" : ""], rows);
}

export function formatIssuedCertificateReport({ issued, isListWhole, unheard }: IssuedCertificatesReport): string {
  if (issued.length === 0) return "";
  const lines = [
    ...(isListWhole ? [] : [INCOMPLETE_LEDGER_NOTE]),
    ...unheard.map(({ node, of }) => `${node} has not been notified that these certificates are revoked: ${of}`),
    ...(unheard.length === 0 ? [] : ["Next: cctl pki revoke"]),
  ];
  if (unheard.length === 0 && issued.some(({ state }) => state === "revoked")) {
    lines.push("all known nodes have received the revocations");
  }
  return `\n${formatCertificateTable(issued)}${lines.length === 0 ? "" : "\n"}${lines.map((line) => `${escapeControlChars(line)}\n`).join("")}`;
}
