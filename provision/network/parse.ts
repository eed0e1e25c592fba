/** What a rendered file of a link asks for, and how far the machine has it. A notice sees files, not documents. */
import { ROUTE_METRIC } from "../../config/schema/links.ts";
import { isSameAddress } from "../machine/addresses.ts";
import { globalAddresses, isNic, type Link, type Network } from "../machine/facts.ts";

export interface WantedLink {
  /** A name, or a card's own MAC address. */
  readonly id: string;
  readonly isRequired: boolean;
  readonly addresses: readonly string[];
  /** The family of which it waits for a lease; IPv4 where it asks for both. */
  readonly lease: 4 | 6 | undefined;
  readonly gateways: readonly string[];
  readonly hasMtu: boolean;
}

export function parseWantedLink(text: string): WantedLink {
  const all = (pattern: RegExp): string[] => [...text.matchAll(pattern)].map(([, value = ""]) => value);
  return {
    id: all(/^(?:Name|PermanentMACAddress)=(.+)$/gm)[0] ?? "",
    isRequired: /^RequiredForOnline=yes$/m.test(text),
    addresses: all(/^Address=(.+)\//gm),
    lease: /^DHCP=(?:yes|ipv4)$/m.test(text) ? 4 : /^DHCP=ipv6$/m.test(text) ? 6 : undefined,
    gateways: all(new RegExp(`^Destination=.+/0\nGateway=(.+)\nMetric=${ROUTE_METRIC}$`, "gm")),
    hasMtu: /^MTUBytes=/m.test(text),
  };
}

export const isCalled = (link: Link, id: string): boolean =>
  link.name === id || (isNic(link) && (link.permanentMac ?? link.mac) === id);

export const findLink = ({ links }: Pick<Network, "links">, id: string): Link | undefined =>
  links.find((link) => isCalled(link, id));

/** What the required ones among these links lack, in words; empty when they are up. */
export function lacksOf(wanted: readonly WantedLink[], network: Network): readonly string[] {
  return wanted.flatMap(({ id, isRequired, addresses, lease }) => {
    if (!isRequired) return [];
    const link = findLink(network, id);
    if (link === undefined) return [`${id} is not there`];
    if (!link.hasCarrier) return [`${id} has no carrier`];
    const held = link.addresses.filter(({ isPassing }) => isPassing !== true);
    const isLeased = lease === undefined || globalAddresses(link, lease).some(({ isDynamic }) => isDynamic);
    return [
      ...addresses
        .filter((address) => !held.some((other) => isSameAddress(address, other.address)))
        .map((address) => `${id} does not have ${address}`),
      ...(isLeased ? [] : [`${id} was given no IPv${lease} address`]),
    ];
  });
}
