/** Which addresses are recorded when the node enters service (provision: Addresses). Pure. */
import { Address4, Address6 } from "ip-address";
import type { Document } from "../../config/document.ts";
import { isMac } from "../../config/names.ts";
import type { RecordedAddresses } from "../../lib/core/addresses.ts";
import type { Link, LinkAddress, Network } from "./facts.ts";
import { addressesToRecord, isDualStack } from "../../k0s/addresses.ts";
import { defaultRoute, globalAddresses, siteLinks } from "./facts.ts";

/** Without its prefix; none where HA is off. */
export const virtualAddressOf = (ha: Document["ha"] | undefined): string | undefined =>
  ha?.enabled === true ? ha.virtualIP?.split("/")[0] : undefined;

/**
 * Overlay first; with HA the VRRP interface's own address; with several NICs the default route's; else k0s chooses. In a
 * cluster of two families it does not: then it is the default route's too, with that of the other family on the same link.
 * With fixed addresses in `links` it is the default route's as well, and without such a route the first of them.
 * The virtual address is never the node's: it moves away.
 */
export function recordAddresses(document: Document, facts: Network): RecordedAddresses {
  const vip = document.ha.virtualIP?.split("/")[0];
  const own = document.ha.enabled ? vrrpAddress(document, facts, vip) : multiHomedAddress(document, facts, vip);
  return addressesAt(document, facts, own);
}

/** What is recorded of a node whose own address is this one. */
export function addressesAt(document: Document, facts: Network, own: string | undefined): RecordedAddresses {
  if (!isDualStack(document) || own === undefined) return addressesToRecord(document, own);
  const link = facts.links.find(({ addresses }) => addresses.some(({ address }) => isSameAddress(address, own)));
  const other = link === undefined ? [] : globalAddresses(link, familyOf(own) === 4 ? 6 : 4);
  return addressesToRecord(document, own, pick(other, document.ha.virtualIP?.split("/")[0])?.address);
}

/** The interface that VRRP runs on: the one named, else the default route's (as k0s chooses). */
export function vrrpLink(document: Document, facts: Network): Link | undefined {
  const [link, ...others] = vrrpLinks(document, facts);
  return others.length === 0 ? link : undefined;
}

/** Several where it is named by a MAC address that a bridge, a bond or a VLAN shares with what it lies on. */
export function vrrpLinks({ ha }: Document, { links, routes }: Network): readonly Link[] {
  const wanted = ha.interface ?? defaultRoute(routes)?.device;
  if (wanted === undefined) return [];
  return links.filter(({ name, mac }) =>
    isMac(wanted) ? mac.toLowerCase() === wanted.toLowerCase() : name === wanted,
  );
}

function vrrpAddress(document: Document, facts: Network, vip: string | undefined): string | undefined {
  const link = vrrpLink(document, facts);
  return link === undefined || vip === undefined ? undefined : ownAddressOn(link, vip);
}

/** The link's own address of the family of the virtual address, and not that one. */
export const ownAddressOn = (link: Link, vip: string): string | undefined =>
  pick(globalAddresses(link, familyOf(vip)), vip)?.address;

/** Returns the address on the default route's interface or, without such a route, the first global address. */
export function routedAddress({ links, routes }: Network): string | undefined {
  const route = defaultRoute(routes);
  const candidates = links.filter(({ name }) => route === undefined || name === route.device);
  return pick(
    candidates.flatMap((link) => globalAddresses(link, route?.family)),
    undefined,
  )?.address;
}

function multiHomedAddress(document: Document, facts: Network, vip: string | undefined): string | undefined {
  const nics = siteLinks(document, facts).filter((link) => globalAddresses(link).length > 0);
  const fixed = (document.links ?? [])
    .flatMap(({ optional, addresses }) => (optional ? [] : addresses.map((cidr) => cidr.split("/")[0] ?? cidr)))
    .find((address) => nics.some((link) => globalAddresses(link).some((own) => isSameAddress(own.address, address))));
  if (fixed === undefined && nics.length < (isDualStack(document) ? 1 : 2)) return undefined;
  const route = defaultRoute(facts.routes);
  const link = nics.find((candidate) => candidate.name === route?.device);
  return link === undefined ? fixed : pick(globalAddresses(link, route?.family), vip)?.address;
}

/** What was recorded and is on no interface now. Overlay addresses among them too. */
export function goneAddresses(recorded: RecordedAddresses, present: readonly string[]): readonly string[] {
  const wanted = new Set(Object.values(recorded).filter((address): address is string => address !== undefined));
  return [...wanted].filter((address) => !present.some((other) => isSameAddress(address, other)));
}

/** One that stays; only for want of it another one. Never the virtual one. */
function pick(addresses: readonly LinkAddress[], vip: string | undefined): LinkAddress | undefined {
  const own = addresses.filter((address) => vip === undefined || !isSameAddress(address.address, vip));
  return own.find(({ isPassing }) => isPassing !== true) ?? own[0];
}

export const familyOf = (addressOrCidr: string): 4 | 6 => (addressOrCidr.includes(":") ? 6 : 4);

/** `fd00::1` and `fd00:0::1` are one address. */
export function isSameAddress(a: string, b: string): boolean {
  if (familyOf(a) !== familyOf(b)) return false;
  return familyOf(a) === 4
    ? new Address4(a).correctForm() === new Address4(b).correctForm()
    : new Address6(a).correctForm() === new Address6(b).correctForm();
}

/** Do two CIDRs (or addresses) share any address? Of different families never. */
export function rangesOverlap(a: string, b: string): boolean {
  if (familyOf(a) !== familyOf(b)) return false;
  const [x, y] = familyOf(a) === 4 ? [new Address4(a), new Address4(b)] : [new Address6(a), new Address6(b)];
  return x.isInSubnet(y as never) || y.isInSubnet(x as never);
}

/** First and last address of the network that an interface address with prefix lies in. */
export function boundaryAddresses(cidr: string): { readonly first: string; readonly last: string } {
  const address = familyOf(cidr) === 4 ? new Address4(cidr) : new Address6(cidr);
  return { first: address.startAddress().correctForm(), last: address.endAddress().correctForm() };
}
