/**
 * The state that a rendered networkd file requires of its link. It is parsed from the file because change hooks see
 * files, not documents.
 */
import { ROUTE_METRIC } from "../../config/schema/links.ts";
import { isSameAddress } from "../machine/addresses.ts";
import { globalAddresses, isNic, type Link, type Network } from "../machine/facts.ts";

export interface WantedLink {
  /** The link's name, or the permanent MAC address of a network interface. */
  readonly id: string;
  readonly isRequired: boolean;
  readonly addresses: readonly string[];
  /** The IP family whose DHCP lease the link waits for. It is IPv4 if the link requests both. */
  readonly lease: 4 | 6 | undefined;
  readonly gateways: readonly string[];
  readonly hasMtu: boolean;
}

export function parseWantedLink(text: string): WantedLink {
  const matchAll = (pattern: RegExp): string[] => [...text.matchAll(pattern)].map(([, value = ""]) => value);
  return {
    id: matchAll(/^(?:Name|PermanentMACAddress)=(.+)$/gm)[0] ?? "",
    isRequired: /^RequiredForOnline=yes$/m.test(text),
    addresses: matchAll(/^Address=(.+)\//gm),
    lease: /^DHCP=(?:yes|ipv4)$/m.test(text) ? 4 : /^DHCP=ipv6$/m.test(text) ? 6 : undefined,
    gateways: matchAll(new RegExp(`^Destination=.+/0\nGateway=(.+)\nMetric=${ROUTE_METRIC}$`, "gm")),
    hasMtu: /^MTUBytes=/m.test(text),
  };
}

export const isCalled = (link: Link, id: string): boolean =>
  link.name === id || (isNic(link) && (link.permanentMac ?? link.mac) === id);

export const findLink = ({ links }: Pick<Network, "links">, id: string): Link | undefined =>
  links.find((link) => isCalled(link, id));

/** Describes what each required link is still missing. The list is empty when all of them are up. */
export function lacksOf(wanted: readonly WantedLink[], network: Network): readonly string[] {
  return wanted.flatMap(({ id, isRequired, addresses, lease }) => {
    if (!isRequired) return [];
    const link = findLink(network, id);
    if (link === undefined) return [`${id} is not there`];
    if (!link.hasCarrier) return [`${id} has no carrier`];
    const stable = link.addresses.filter(({ isPassing }) => isPassing !== true);
    const isLeased = lease === undefined || globalAddresses(link, lease).some(({ isDynamic }) => isDynamic);
    return [
      ...addresses
        .filter((address) => !stable.some((other) => isSameAddress(address, other.address)))
        .map((address) => `${id} does not have ${address}`),
      ...(isLeased ? [] : [`${id} was given no IPv${lease} address`]),
    ];
  });
}
