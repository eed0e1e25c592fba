/** What a store knows of its CA's certificates: which were issued, which revoked, and which nodes have heard. Pure. */

export interface Entry {
  readonly issuer: string;
  readonly serial: string;
  /** These three are absent where only the serial number is known. */
  readonly name?: string;
  readonly role?: string;
  readonly expires?: string;
  /** When. */
  readonly revoked?: string;
  /** Fingerprints of nodes: one that was reset has another, and so has not heard. */
  readonly heardBy?: readonly string[];
}

export interface Ledger {
  /** The list is as old as the CA, so that no certificate of cctl's making is missing from it. */
  readonly isWhole: boolean;
  readonly certificates: readonly Entry[];
}

export const isSameEntry = (a: Entry, b: Entry): boolean => a.serial === b.serial && a.issuer === b.issuer;

const isAmong = (entries: readonly Entry[], entry: Entry): boolean => entries.some((one) => isSameEntry(one, entry));

export const revokedIn = ({ certificates }: Ledger): readonly Entry[] =>
  certificates.filter(({ revoked }) => revoked !== undefined);

export const unheardBy = (ledger: Ledger, node: string): readonly Entry[] =>
  revokedIn(ledger).filter(({ heardBy = [] }) => !heardBy.includes(node));

const changed = (ledger: Ledger, entries: readonly Entry[], change: (entry: Entry) => Entry): Ledger => ({
  ...ledger,
  certificates: ledger.certificates.map((entry) => (isAmong(entries, entry) ? change(entry) : entry)),
});

export const withListed = (ledger: Ledger, entries: readonly Entry[]): Ledger => ({
  ...ledger,
  certificates: [...ledger.certificates, ...entries.filter((entry) => !isAmong(ledger.certificates, entry))],
});

export const withRevoked = (ledger: Ledger, entries: readonly Entry[], at: string): Ledger =>
  changed(withListed(ledger, entries), entries, (entry) => ({ ...entry, revoked: entry.revoked ?? at }));

export const withHeard = (ledger: Ledger, entries: readonly Entry[], nodes: readonly string[]): Ledger =>
  changed(ledger, entries, (entry) => ({ ...entry, heardBy: [...new Set([...(entry.heardBy ?? []), ...nodes])] }));

export const withoutHeard = (ledger: Ledger, node: string): Ledger =>
  changed(ledger, revokedIn(ledger), (entry) => ({
    ...entry,
    heardBy: (entry.heardBy ?? []).filter((one) => one !== node),
  }));

/** Their names, or the serial numbers of those without one. */
export const whoseText = (entries: readonly Entry[]): string =>
  [...new Set(entries.map(({ name, serial }) => name ?? serial))].join(", ");
