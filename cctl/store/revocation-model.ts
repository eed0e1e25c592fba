/**
 * Models the certificate ledger: which certificates the CA issued, which are revoked, and which nodes have received
 * each revocation. This module has no side effects.
 */

export interface Entry {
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

export interface Ledger {
  /** True if the ledger was started together with the CA, so that it lists every certificate that cctl issued. */
  readonly isWhole: boolean;
  readonly certificates: readonly Entry[];
}

export const isSameEntry = (a: Entry, b: Entry): boolean => a.serial === b.serial && a.issuer === b.issuer;

const isAmong = (entries: readonly Entry[], entry: Entry): boolean => entries.some((one) => isSameEntry(one, entry));

export const revokedIn = ({ certificates }: Ledger): readonly Entry[] =>
  certificates.filter(({ revoked }) => revoked !== undefined);

export const unheardBy = (ledger: Ledger, node: string): readonly Entry[] =>
  revokedIn(ledger).filter(({ heardBy = [] }) => !heardBy.includes(node));

const mapEntries = (ledger: Ledger, entries: readonly Entry[], change: (entry: Entry) => Entry): Ledger => ({
  ...ledger,
  certificates: ledger.certificates.map((entry) => (isAmong(entries, entry) ? change(entry) : entry)),
});

export const withListed = (ledger: Ledger, entries: readonly Entry[]): Ledger => ({
  ...ledger,
  certificates: [...ledger.certificates, ...entries.filter((entry) => !isAmong(ledger.certificates, entry))],
});

export const withRevoked = (ledger: Ledger, entries: readonly Entry[], at: string): Ledger =>
  mapEntries(withListed(ledger, entries), entries, (entry) => ({ ...entry, revoked: entry.revoked ?? at }));

export const withHeard = (ledger: Ledger, entries: readonly Entry[], nodes: readonly string[]): Ledger =>
  mapEntries(ledger, entries, (entry) => ({ ...entry, heardBy: [...new Set([...(entry.heardBy ?? []), ...nodes])] }));

export const withoutHeard = (ledger: Ledger, node: string): Ledger =>
  mapEntries(ledger, revokedIn(ledger), (entry) => ({
    ...entry,
    heardBy: (entry.heardBy ?? []).filter((one) => one !== node),
  }));

/** Joins the names on the certificates, using the serial number for one that has no name. */
export const whoseText = (entries: readonly Entry[]): string =>
  [...new Set(entries.map(({ name, serial }) => name ?? serial))].join(", ");
