/** Pure functions that choose the addresses to record when the node enters service (provision: Addresses). */
import { Address4, Address6 } from "ip-address";
import type { Document } from "../../config/document.ts";
import { isMacAddress } from "../../config/names.ts";
import { listNodeAddressRanges } from "../../config/node-addresses.ts";
import type { RecordedNodeIps } from "../../lib/core/addresses.ts";
import type { NetworkLink, LinkAddress, NetworkState } from "./facts.ts";
import { chooseAddressesToRecord, getVirtualIp, isDualStack } from "../../k0s/addresses.ts";
import { findDefaultRoute, isPhysicalNic, listGlobalAddresses, listUplinks } from "./facts.ts";
import { getIpFamily, isInAnyRange, isSameIpAddress } from "../../config/ip.ts";

/**
 * Chooses the addresses to record for the node. An overlay's address or `node.addresses` has priority. With HA it is the
 * VRRP interface's own address, and with several NICs the default route's; otherwise k0s chooses. A dual-stack cluster
 * always uses the default route's address, plus the other family's address on the same link. With static addresses in
 * `links` it is also the default route's, or the first static address if there is no such route. The virtual IP is never
 * chosen, because it moves between nodes.
 */
export function selectNodeAddresses(document: Document, facts: NetworkState): RecordedNodeIps {
  const vip = document.ha.virtualIP?.split("/")[0];
  const nodeAddress = document.ha.enabled ? vrrpAddress(document, facts, vip) : multiHomedAddress(document, facts, vip);
  const recorded = deriveNodeAddresses(document, facts, findRequestedAddress(document, facts, 4) ?? nodeAddress);
  // VRRP stays on the link of the virtual IP, whichever network Kubernetes uses.
  if (recorded.unicastSourceIp === undefined || nodeAddress === undefined) return recorded;
  return { ...recorded, unicastSourceIp: nodeAddress };
}

/** Returns the machine's address that `node.addresses` selects in an IP family. A static address wins over a lease. */
export function findRequestedAddress(document: Document, facts: NetworkState, family: 4 | 6): string | undefined {
  const own = listUplinks(document, facts)
    .flatMap((link) => listGlobalAddresses(link, family))
    .toSorted((a, b) => Number(a.isDynamic) - Number(b.isDynamic));
  return listNodeAddressRanges(document, family).flatMap((range) => {
    const matching = own.filter(({ address }) => isInAnyRange([range], address));
    return pickStableAddress(matching, getVirtualIp(document.ha))?.address ?? [];
  })[0];
}

/** Returns the addresses to record for a node with the given main address. */
export function deriveNodeAddresses(
  document: Document,
  facts: NetworkState,
  nodeAddress: string | undefined,
): RecordedNodeIps {
  if (!isDualStack(document) || nodeAddress === undefined) return chooseAddressesToRecord(document, nodeAddress);
  if (listNodeAddressRanges(document, 6).length > 0)
    return chooseAddressesToRecord(document, nodeAddress, findRequestedAddress(document, facts, 6));
  const link = facts.links.find(({ addresses }) =>
    addresses.some(({ address }) => isSameIpAddress(address, nodeAddress)),
  );
  const other = link === undefined ? [] : listGlobalAddresses(link, getIpFamily(nodeAddress) === 4 ? 6 : 4);
  return chooseAddressesToRecord(
    document,
    nodeAddress,
    pickStableAddress(other, document.ha.virtualIP?.split("/")[0])?.address,
  );
}

/** Returns the interface that VRRP runs on: the one in the document, or else the default route's (as k0s chooses). */
export function findVrrpLink(document: Document, facts: NetworkState): NetworkLink | undefined {
  const [link, ...others] = listVrrpLinkCandidates(document, facts);
  return others.length === 0 ? link : undefined;
}

/**
 * Lists the links that match the VRRP interface. Several match if it is given as a MAC address that a bridge, bond or
 * VLAN shares with its underlying link.
 */
export function listVrrpLinkCandidates({ ha }: Document, { links, routes }: NetworkState): readonly NetworkLink[] {
  const wanted = ha.interface ?? findDefaultRoute(routes)?.device;
  if (wanted === undefined) return [];
  return links.filter(({ name, mac }) =>
    isMacAddress(wanted) ? mac.toLowerCase() === wanted.toLowerCase() : name === wanted,
  );
}

function vrrpAddress(document: Document, facts: NetworkState, vip: string | undefined): string | undefined {
  const link = findVrrpLink(document, facts);
  return link === undefined || vip === undefined ? undefined : findOwnAddressOnLink(link, vip);
}

/** Returns the link's own address in the virtual IP's family, never the virtual IP itself. */
export const findOwnAddressOnLink = (link: NetworkLink, vip: string): string | undefined =>
  pickStableAddress(listGlobalAddresses(link, getIpFamily(vip)), vip)?.address;

/** Returns the address on the default route's interface or, without such a route, the first global address. */
export function findDefaultRouteAddress({ links, routes }: NetworkState): string | undefined {
  const route = findDefaultRoute(routes);
  const candidates = links.filter(({ name }) => route === undefined || name === route.device);
  return pickStableAddress(
    candidates.flatMap((link) => listGlobalAddresses(link, route?.family)),
    undefined,
  )?.address;
}

function multiHomedAddress(document: Document, facts: NetworkState, vip: string | undefined): string | undefined {
  const nics = listUplinks(document, facts).filter((link) => listGlobalAddresses(link).length > 0);
  const fixed = (document.links ?? [])
    .flatMap(({ optional, addresses }) => (optional ? [] : addresses.map((cidr) => cidr.split("/")[0] ?? cidr)))
    .find((address) =>
      nics.some((link) => listGlobalAddresses(link).some((own) => isSameIpAddress(own.address, address))),
    );
  // k0s takes the first interface with an IPv4 address, and a tunnel may be created before a bond or VLAN.
  const mayChooseTunnel =
    document.wireguard.length > 0 &&
    nics.some((link) => !isPhysicalNic(link) && listGlobalAddresses(link, 4).length > 0);
  if (fixed === undefined && nics.length < (isDualStack(document) || mayChooseTunnel ? 1 : 2)) return undefined;
  const route = findDefaultRoute(facts.routes);
  const link = nics.find((candidate) => candidate.name === route?.device);
  return link === undefined ? fixed : pickStableAddress(listGlobalAddresses(link, route?.family), vip)?.address;
}

/** Returns the recorded addresses, including overlay addresses, that are no longer on any interface. */
export function findLostNodeAddresses(recorded: RecordedNodeIps, present: readonly string[]): readonly string[] {
  const expected = new Set(Object.values(recorded).filter((address): address is string => address !== undefined));
  return [...expected].filter((address) => !present.some((other) => isSameIpAddress(address, other)));
}

/** Prefers a stable address to a temporary one, and never picks the virtual IP. */
function pickStableAddress(addresses: readonly LinkAddress[], vip: string | undefined): LinkAddress | undefined {
  const candidates = addresses.filter((address) => vip === undefined || !isSameIpAddress(address.address, vip));
  return candidates.find(({ isTransient }) => isTransient !== true) ?? candidates[0];
}

/** Returns the first and last address of the subnet that a CIDR address lies in. */
export function getSubnetBounds(cidr: string): { readonly first: string; readonly last: string } {
  const address = getIpFamily(cidr) === 4 ? new Address4(cidr) : new Address6(cidr);
  return { first: address.startAddress().correctForm(), last: address.endAddress().correctForm() };
}
