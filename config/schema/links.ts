import * as z from "zod";
import {
  isAssignableAddress,
  isUsableHostInSubnet,
  clearCidrHostBits,
  parseCidr,
  parseIp,
  normalizeIp,
} from "../ip.ts";
import { linkMessages } from "../messages/links.ts";
import { valueMessages } from "../messages/values.ts";
import { isDnsName, isSafeInterfaceName, isLinkName, isMacAddress } from "../names.ts";
import {
  boundedListSchema,
  CIDR_CONSTRAINTS,
  hostnameOrIpSchema,
  checkedStringSchema,
  integerRangeSchema,
} from "./fields.ts";

/**
 * The metric for gateways and for routes without one. It takes priority over routes from DHCP and router
 * advertisements.
 */
export const DEFAULT_ROUTE_METRIC = 100;
export const ETHERNET_MTU = 1500;

/** Lower-cases a MAC address so that it has one spelling. An interface name is returned unchanged. */
export const normalizeInterfaceMatch = (match: string): string => (isMacAddress(match) ? match.toLowerCase() : match);

const interfaceMatch = checkedStringSchema(
  (value) => (isLinkName(value) || isMacAddress(value) ? undefined : valueMessages.linkName(value)),
  {
    pattern: "^[A-Za-z0-9][A-Za-z0-9._:@-]*$",
    maxLength: 17,
  },
);

const address = checkedStringSchema((value) => {
  const ip = parseIp(value);
  return ip !== undefined && isAssignableAddress(ip) ? undefined : linkMessages.address(value);
});

function isValidStaticAddress(value: string): boolean {
  const cidr = parseCidr(value);
  return cidr !== undefined && cidr.prefix > 0 && isAssignableAddress(cidr.ip) && isUsableHostInSubnet(cidr, cidr.ip);
}

const isNewName = (value: string): boolean => /^[a-z]/.test(value) && isSafeInterfaceName(value.replaceAll(".", "-"));

const distinct =
  (normalize: (text: string) => string) =>
  (list: readonly string[] = []): string[] => [...new Set(list.map(normalize))];

const bond = z.strictObject({
  members: boundedListSchema(16, interfaceMatch).meta({
    minItems: 1,
    normal: (members: string[]) => members.map(normalizeInterfaceMatch).toSorted(),
    description: "Its cards.",
    rule: "1 to 16 names or MAC addresses, of cards that stand nowhere else in links",
    examples: [["eno1", "eno2"]],
  }),
  mode: z
    .enum(["active-backup", "802.3ad", "balance-xor", "balance-rr", "balance-tlb", "balance-alb"])
    .default("active-backup")
    .meta({ description: "How the cards share the work; the switch must agree to 802.3ad.", examples: ["802.3ad"] }),
});

const vlan = z.strictObject({
  link: interfaceMatch.meta({
    normal: normalizeInterfaceMatch,
    description: "The link that carries it.",
    rule: "the match of a card or the name of a bond in links",
    examples: ["bond0"],
  }),
  id: integerRangeSchema(1, 4094).meta({ description: "Its tag.", rule: "1 to 4094; once on a link", examples: [7] }),
});

export const normalizeNetworkCidr = (cidr: string): string => normalizeIp(clearCidrHostBits(cidr));

const route = z.strictObject({
  to: checkedStringSchema(
    (value) => (parseCidr(value) === undefined ? valueMessages.ipWithPrefix(value) : undefined),
    CIDR_CONSTRAINTS,
  ).meta({
    normal: normalizeNetworkCidr,
    description: "The network that it leads to.",
    rule: "IP/prefix",
    examples: ["198.51.100.0/24"],
  }),
  via: address.optional().meta({
    valueless: "told",
    normal: (via?: string) => via && normalizeIp(via),
    description: "The router. Absent: the network is on the link itself.",
    rule: "an address of the same family, in a network of the link",
    examples: ["192.0.2.254"],
  }),
  metric: integerRangeSchema(1, 65535)
    .default(DEFAULT_ROUTE_METRIC)
    .meta({ description: "Of two routes to one network the lower wins.", rule: "1 to 65535", examples: [200] }),
});

function sortedRoutes(routes: readonly z.input<typeof route>[] = []): readonly unknown[] {
  const keyOf = ({ to, metric = DEFAULT_ROUTE_METRIC }: z.input<typeof route>): string =>
    `${normalizeNetworkCidr(to)} ${metric}`;
  return routes.toSorted((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1));
}

const link = z.strictObject({
  match: interfaceMatch.optional().meta({
    normal: (match?: string) => match && normalizeInterfaceMatch(match),
    description: "A card of the machine.",
    rule: "its name or its own MAC address; exactly one of match, bond and vlan",
    examples: ["eno1", "52:54:00:12:34:56"],
  }),
  name: checkedStringSchema((value) => (isNewName(value) ? undefined : linkMessages.name(value)), {
    pattern: "^[a-z][a-z0-9.-]*$",
    maxLength: 15,
  })
    .optional()
    .meta({
      description: "Name of the bond or the VLAN.",
      rule: "a-z, 0-9, dots and hyphens, at most 15; unique; required with bond and vlan, not with match",
      examples: ["bond0"],
    }),
  bond: bond.optional().meta({ description: "Several cards as one link.", examples: [{ members: ["eno1", "eno2"] }] }),
  vlan: vlan.optional().meta({ description: "A tagged network.", examples: [{ link: "bond0", id: 7 }] }),
  addresses: boundedListSchema(
    16,
    checkedStringSchema(
      (value) => (isValidStaticAddress(value) ? undefined : linkMessages.ownAddress(value)),
      CIDR_CONSTRAINTS,
    ),
  )
    .default([])
    .meta({
      normal: distinct(normalizeIp),
      valueless: "told",
      description: "Its fixed addresses. Their order counts: the node may be known by the first.",
      rule: "IP/prefix, at most 16; in no range of the cluster or of an overlay",
      examples: [["192.0.2.10/24", "2001:db8::10/64"]],
    }),
  dhcp4: z
    .boolean()
    .default(false)
    .meta({ description: "Whether it asks for an IPv4 address.", examples: [true] }),
  dhcp6: z
    .boolean()
    .default(false)
    .meta({ description: "Whether it takes router advertisements and asks DHCPv6.", examples: [true] }),
  gateway: z
    .union([address, boundedListSchema(2, address)])
    .default([])
    .meta({
      valueless: "told",
      normal: (value: string | string[] = []) => [value].flat().map(normalizeIp).toSorted(),
      description: "The router of the default route, or one for each family.",
      rule: "in a network of the link, or link-local IPv6; one of each family in all links",
      examples: ["192.0.2.1", ["192.0.2.1", "2001:db8::1"]],
    }),
  routes: boundedListSchema(64, route)
    .default([])
    .meta({
      normal: sortedRoutes,
      description: "Further routes.",
      rule: "at most 64",
      examples: [[{ to: "198.51.100.0/24", via: "192.0.2.254" }]],
    }),
  mtu: integerRangeSchema(576, 65535)
    .optional()
    .meta({
      description: "Largest packet. Default: 1500, and for a VLAN that of the link below it.",
      rule: "576 to 65535, at least 1280 with IPv6",
      examples: [9000],
    }),
  optional: z
    .boolean()
    .default(false)
    .meta({ description: "Nothing waits for this link, and its cards may be missing.", examples: [true] }),
});

export const linksSchema = boundedListSchema(64, link)
  .optional()
  .meta({
    class: "guarded",
    isSet: true,
    valueless: "told",
    description: "Cards, bonds and VLANs. A card that is not named here stays as the machine was booted.",
    rule: "at most 64; the address that the node is known by can't be changed or dropped",
    examples: [[{ match: "eno1", addresses: ["192.0.2.10/24"], gateway: "192.0.2.1" }]],
  });

export const dnsSchema = z
  .strictObject({
    servers: boundedListSchema(3, address)
      .default([])
      .meta({
        class: "safe",
        normal: distinct(normalizeIp),
        valueless: "told",
        description: "Name servers, asked instead of those of DHCP and nameserver=.",
        rule: "at most 3 addresses, which is all that pods are given",
        examples: [["192.0.2.53"]],
      }),
    search: boundedListSchema(
      6,
      checkedStringSchema((value) => (isDnsName(value) ? undefined : linkMessages.domain(value))),
    )
      .default([])
      .meta({
        class: "safe",
        normal: distinct((domain) => domain.toLowerCase()),
        description: "Domains in which a name without a dot is looked for, in this order.",
        rule: "at most 6",
        examples: [["site.example.net"]],
      }),
  })
  .optional()
  .meta({ description: "How names are resolved.", examples: [{ servers: ["192.0.2.53"] }] });

export const timeSyncSchema = z
  .strictObject({
    servers: boundedListSchema(8, hostnameOrIpSchema)
      .default([])
      .meta({
        class: "safe",
        normal: distinct((server) => normalizeIp(server).toLowerCase()),
        valueless: "told",
        description: "Time servers, asked instead of those of DHCP and corium.ntp=.",
        rule: "at most 8 names or addresses",
        examples: [["ntp.example.net"]],
      }),
    wait: z
      .boolean()
      .default(false)
      .meta({
        class: "safe",
        description: "Whether the first boot, and k0s at each boot, wait until a time server has answered.",
        examples: [true],
      }),
  })
  .optional()
  .meta({ description: "Where the time comes from.", examples: [{ servers: ["ntp.example.net"], wait: true }] });
