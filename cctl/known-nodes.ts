/** The nodes of a store, each once: one that has moved is still pinned at its earlier addresses. Pure. */
import { labelOf, type PinnedNode } from "./pins.ts";

export interface KnownNode {
  readonly fingerprint: string;
  /** As it is shown. */
  readonly label: string;
  /** The one that has its name first. */
  readonly addresses: readonly string[];
}

export function knownNodes(pins: readonly PinnedNode[]): readonly KnownNode[] {
  return [...Map.groupBy(pins, ({ fingerprint }) => fingerprint)]
    .map(([fingerprint, own]) => {
      const named = own.find(({ name }) => name !== undefined);
      const addresses = [...new Set([...(named === undefined ? [] : [named]), ...own].map(({ address }) => address))];
      const label = named === undefined ? addresses.join(", ") : labelOf(named);
      return { fingerprint, label, addresses };
    })
    .toSorted((a, b) => a.label.localeCompare(b.label, "en", { numeric: true }));
}

export const labelsOf = (rows: readonly { readonly node: KnownNode }[]): string =>
  rows.map(({ node }) => node.label).join(", ");
