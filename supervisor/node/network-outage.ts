/** Reads what a node in service lacks to be on the site's network. */
import type { Document } from "../../config/document.ts";
import type { Host } from "../../lib/core/ports.ts";
import { listGlobalAddresses, type NetworkLink, parseIpLinks } from "../../provision/machine/facts.ts";
import { findNetworkOutage, type NetworkOutage } from "../../provision/network/outage.ts";
import type { NodeStateStore } from "../../state/open.ts";

export type NetworkOutageReader = (document: Document | undefined) => Promise<NetworkOutage | undefined>;

/** Returns undefined if the links cannot be read. */
export async function readLinks(host: Host): Promise<readonly NetworkLink[] | undefined> {
  const result = await host.exec({ argv: ["ip", "-j", "-d", "addr"], timeoutMs: 5_000 });
  const links = parseIpLinks(result.stdout);
  return links.ok && links.value.length > 0 ? links.value : undefined;
}

/** The reader remembers which link had which recorded address, because a lease disappears with the carrier. */
export function createNetworkOutageReader(
  state: Pick<NodeStateStore, "baseline">,
  read: () => Promise<readonly NetworkLink[] | undefined>,
): NetworkOutageReader {
  const lastLinks = new Map<string, string>();
  return async (document) => {
    const recorded = state.baseline.get()?.addresses;
    if (document === undefined || recorded === undefined) return undefined;
    const links = await read();
    if (links === undefined) return undefined;
    for (const link of links)
      for (const { address } of listGlobalAddresses(link))
        if (Object.values(recorded).includes(address)) lastLinks.set(address, link.name);
    return findNetworkOutage(document, recorded, links, lastLinks);
  };
}
