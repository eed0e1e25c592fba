/**
 * Models the certificate ledger: which certificates the CA issued, which are revoked, and which nodes have received
 * each revocation. This module has no side effects.
 */

export interface CertificateLedgerEntry {
  readonly issuer: string;
  readonly serial: string;
  /** `name`, `role` and `expires` are absent if only the serial number is known. */
  readonly name?: string;
  readonly role?: string;
  readonly expires?: string;
  /** The time at which the certificate was revoked. */
  readonly revoked?: string;
  /**
   * The fingerprints of the nodes that have received this revocation. A node that was reset has a new fingerprint, so
   * it counts as not notified.
   */
  readonly heardBy?: readonly string[];
}

export interface CertificateLedger {
  /** True if the ledger was started together with the CA, so that it lists every certificate that cctl issued. */
  readonly isWhole: boolean;
  readonly certificates: readonly CertificateLedgerEntry[];
}

export const isSameLedgerEntry = (a: CertificateLedgerEntry, b: CertificateLedgerEntry): boolean =>
  a.serial === b.serial && a.issuer === b.issuer;

const isAmong = (entries: readonly CertificateLedgerEntry[], entry: CertificateLedgerEntry): boolean =>
  entries.some((one) => isSameLedgerEntry(one, entry));

export const listRevokedCertificates = ({ certificates }: CertificateLedger): readonly CertificateLedgerEntry[] =>
  certificates.filter(({ revoked }) => revoked !== undefined);

export const revocationsMissedByNode = (ledger: CertificateLedger, node: string): readonly CertificateLedgerEntry[] =>
  listRevokedCertificates(ledger).filter(({ heardBy = [] }) => !heardBy.includes(node));

const mapEntries = (
  ledger: CertificateLedger,
  entries: readonly CertificateLedgerEntry[],
  change: (entry: CertificateLedgerEntry) => CertificateLedgerEntry,
): CertificateLedger => ({
  ...ledger,
  certificates: ledger.certificates.map((entry) => (isAmong(entries, entry) ? change(entry) : entry)),
});

export const withCertificatesInLedger = (
  ledger: CertificateLedger,
  entries: readonly CertificateLedgerEntry[],
): CertificateLedger => ({
  ...ledger,
  certificates: [...ledger.certificates, ...entries.filter((entry) => !isAmong(ledger.certificates, entry))],
});

export const withCertificatesRevoked = (
  ledger: CertificateLedger,
  entries: readonly CertificateLedgerEntry[],
  at: string,
): CertificateLedger =>
  mapEntries(withCertificatesInLedger(ledger, entries), entries, (entry) => ({
    ...entry,
    revoked: entry.revoked ?? at,
  }));

export const withRevocationsDelivered = (
  ledger: CertificateLedger,
  entries: readonly CertificateLedgerEntry[],
  nodes: readonly string[],
): CertificateLedger =>
  mapEntries(ledger, entries, (entry) => ({ ...entry, heardBy: [...new Set([...(entry.heardBy ?? []), ...nodes])] }));

export const withRevocationsUndelivered = (ledger: CertificateLedger, node: string): CertificateLedger =>
  mapEntries(ledger, listRevokedCertificates(ledger), (entry) => ({
    ...entry,
    heardBy: (entry.heardBy ?? []).filter((one) => one !== node),
  }));

/** Joins the names on the certificates, using the serial number for one that has no name. */
export const formatCertificateHolders = (entries: readonly CertificateLedgerEntry[]): string =>
  [...new Set(entries.map(({ name, serial }) => name ?? serial))].join(", ");
