import * as z from "zod";
import {
  isAssignableAddress,
  isUsableHostInSubnet,
  clearCidrHostBits,
  parseCidr,
  parseIp,
  normalizeIp,
} from "../values/ip.ts";
import { networkValidationMessages } from "../messages/links.ts";
import { invalidValueMessages } from "../messages/values.ts";
import {
  isDnsName,
  isSafeInterfaceName,
  isLinkName,
  isMacAddress,
  isUnicastMacAddress,
  normalizeInterfaceMatch,
} from "../values/names.ts";
import { boundedListSchema, CIDR_CONSTRAINTS, checkedStringSchema, integerRangeSchema } from "./fields.ts";

/**
 * The metric for gateways and for routes without one. It takes priority over routes from DHCP and router
 * advertisements.
 */
export const DEFAULT_ROUTE_METRIC = 100;
/** The metric that networkd gives to routes from DHCP and router advertisements. */
export const DEFAULT_DHCP_METRIC = 1024;
export const ETHERNET_MTU = 1500;
/** The offloads that a link can turn off, by their names in `ethtool --features`. */
export const OFFLOADS = ["tso", "gso", "gro", "lro", "rx", "tx", "sg", "rxvlan", "txvlan"] as const;
export const DEFAULT_BOND_MODE = "active-backup";

const interfaceMatch = checkedStringSchema(
  (value) => (isLinkName(value) || isMacAddress(value) ? undefined : invalidValueMessages.linkName(value)),
  {
    pattern: "^[A-Za-z0-9][A-Za-z0-9._:@-]*$",
    maxLength: 17,
  },
);

const address = checkedStringSchema((value) => {
  const ip = parseIp(value);
  return ip !== undefined && isAssignableAddress(ip) ? undefined : networkValidationMessages.address(value);
});

function isValidStaticAddress(value: string): boolean {
  const cidr = parseCidr(value);
  return cidr !== undefined && cidr.prefix > 0 && isAssignableAddress(cidr.ip) && isUsableHostInSubnet(cidr, cidr.ip);
}

const isNewName = (value: string): boolean => /^[a-z]/.test(value) && isSafeInterfaceName(value.replaceAll(".", "-"));

const distinct =
  (normalize: (text: string) => string) =>
  (list: readonly string[] = []): string[] => [...new Set(list.map(normalize))];

/** A final dot only marks a name as fully qualified, which search domains and NTP servers are anyway. */
const withoutFinalDot = (name: string): string => name.replace(/\.$/, "");

const normalizeMembers = (members: string[]): string[] => members.map(normalizeInterfaceMatch).toSorted();

const bond = z.strictObject({
  members: boundedListSchema(16, interfaceMatch).meta({
    minItems: 1,
    normal: normalizeMembers,
    description: "Physical interfaces in the bond.",
    rule: "1 to 16 names or MAC addresses of interfaces that are not used elsewhere in links",
    examples: [["eno1", "eno2"]],
  }),
  mode: z
    .enum(["active-backup", "802.3ad", "balance-xor", "balance-rr", "balance-tlb", "balance-alb"])
    .default(DEFAULT_BOND_MODE)
    .meta({
      description: "Bonding mode. 802.3ad (LACP) must also be configured on the switch.",
      examples: ["802.3ad"],
    }),
  // The kernel's defaults are normalized to absent, so that writing one out does not recreate the bond.
  lacpRate: z
    .enum(["slow", "fast"])
    .optional()
    .meta({
      normal: (rate?: string) => (rate === "slow" ? undefined : rate),
      description:
        "How often the switch is asked to send LACP packets: every 30 seconds (slow) or every second (fast). Default: slow.",
      rule: "only with mode 802.3ad",
      examples: ["fast"],
    }),
  transmitHashPolicy: z
    .enum(["layer2", "layer2+3", "layer3+4", "encap2+3", "encap3+4"])
    .optional()
    .meta({
      normal: (policy?: string) => (policy === "layer2" ? undefined : policy),
      description: "The packet headers that decide which member sends a packet. Default: layer2, the MAC addresses.",
      rule: "only with mode 802.3ad, balance-xor, balance-tlb or balance-alb",
      examples: ["layer3+4"],
    }),
});

const vlan = z.strictObject({
  link: interfaceMatch.meta({
    normal: normalizeInterfaceMatch,
    description: "Parent link that carries the VLAN.",
    rule: "the match of a physical interface, or the name of a bond or bridge, in links",
    examples: ["bond0"],
  }),
  id: integerRangeSchema(1, 4094).meta({
    description: "VLAN ID.",
    rule: "1 to 4094; must be unique on the parent link",
    examples: [7],
  }),
});

const bridge = z.strictObject({
  members: boundedListSchema(16, interfaceMatch).meta({
    minItems: 1,
    normal: normalizeMembers,
    description: "Ports of the bridge: physical interfaces, and bonds or VLANs in links.",
    rule: "1 to 16 names or MAC addresses; a member has no addresses, DHCP or routes, and is in no other bridge or bond",
    examples: [["eno1"]],
  }),
  stp: z
    .boolean()
    .optional()
    .meta({
      normal: (isOn?: boolean) => (isOn === true ? true : undefined),
      description:
        "Whether to run the Spanning Tree Protocol, which prevents loops and blocks each new port for 30 seconds. Default: false.",
      examples: [true],
    }),
});

export const normalizeNetworkCidr = (cidr: string): string => normalizeIp(clearCidrHostBits(cidr));

/** A range that traffic is sent to: the target of a route, or an entry of a WireGuard peer's allowedIPs. */
export const destinationSchema = checkedStringSchema(
  (value) => (parseCidr(value) === undefined ? invalidValueMessages.destination(value) : undefined),
  CIDR_CONSTRAINTS,
);

const route = z.strictObject({
  to: destinationSchema.meta({
    normal: normalizeNetworkCidr,
    description: "Destination network of the route.",
    rule: "IP/prefix",
    examples: ["198.51.100.0/24"],
  }),
  via: address.optional().meta({
    normal: (via?: string) => via && normalizeIp(via),
    description: "Next-hop router. If omitted, the destination is directly reachable on the link.",
    rule: "an address of the same IP family as the destination",
    examples: ["192.0.2.254"],
  }),
  metric: integerRangeSchema(1, 65535)
    .default(DEFAULT_ROUTE_METRIC)
    .meta({
      description: "Route metric. Of two routes to the same network, the one with the lower metric is used.",
      rule: "1 to 65535",
      examples: [200],
    }),
});

function sortedRoutes(routes: readonly z.input<typeof route>[] = []): readonly unknown[] {
  const keyOf = ({ to, metric = DEFAULT_ROUTE_METRIC }: z.input<typeof route>): string =>
    `${normalizeNetworkCidr(to)} ${metric}`;
  return routes.toSorted((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1));
}

const link = z.strictObject({
  match: interfaceMatch.optional().meta({
    normal: (match?: string) => match && normalizeInterfaceMatch(match),
    description: "The physical network interface to configure.",
    rule: "the interface's name or its own MAC address; set exactly one of match, bond, vlan and bridge",
    examples: ["eno1", "52:54:00:12:34:56"],
  }),
  name: checkedStringSchema((value) => (isNewName(value) ? undefined : networkValidationMessages.name(value)), {
    pattern: "^[a-z][a-z0-9.-]*$",
    maxLength: 15,
  })
    .optional()
    .meta({
      description: "Name of the bond, VLAN or bridge interface.",
      rule: "up to 15 characters of a-z, 0-9, dots and hyphens; must be unique; required with bond, vlan and bridge, not allowed with match",
      examples: ["bond0"],
    }),
  bond: bond.optional().meta({
    description: "Combines several physical interfaces into one link.",
    examples: [{ members: ["eno1", "eno2"] }],
  }),
  vlan: vlan
    .optional()
    .meta({ description: "Creates a tagged VLAN on another link.", examples: [{ link: "bond0", id: 7 }] }),
  bridge: bridge.optional().meta({
    description: "Creates a bridge, through which virtual machines and pods can join the network of its members.",
    examples: [{ members: ["eno1"] }],
  }),
  macAddress: checkedStringSchema(
    (value) => (isUnicastMacAddress(value) ? undefined : networkValidationMessages.macAddress(value)),
    { pattern: "^[A-Fa-f0-9.:-]+$", maxLength: 17 },
  )
    .optional()
    .meta({
      normal: (mac?: string) => mac && normalizeInterfaceMatch(mac),
      description:
        "MAC address of the bond or bridge, and of the VLANs on it. Use a member's address to keep its DHCP reservation. Default: an address generated for this installation.",
      rule: "a unicast MAC address; only with bond or bridge",
      examples: ["52:54:00:12:34:56"],
    }),
  addresses: boundedListSchema(
    16,
    checkedStringSchema(
      (value) => (isValidStaticAddress(value) ? undefined : networkValidationMessages.ownAddress(value)),
      CIDR_CONSTRAINTS,
    ),
  )
    .default([])
    .meta({
      normal: distinct(normalizeIp),
      description: "Static IP addresses of the link. The order matters: the first may be used as the node's address.",
      rule: "at most 16 addresses as IP/prefix; must not overlap a cluster range or an overlay",
      examples: [["192.0.2.10/24", "2001:db8::10/64"]],
    }),
  dhcp4: z
    .boolean()
    .default(false)
    .meta({ description: "Whether to request an IPv4 address with DHCP.", examples: [true] }),
  dhcp6: z
    .boolean()
    .default(false)
    .meta({ description: "Whether to accept IPv6 router advertisements and use DHCPv6.", examples: [true] }),
  dhcpMetric: integerRangeSchema(1, 65535)
    .optional()
    .meta({
      description:
        "Metric of the routes from DHCP and router advertisements. The default route with the lowest metric is used; a gateway has 100. Default: 1024.",
      rule: "1 to 65535; only with dhcp4 or dhcp6",
      examples: [2000],
    }),
  gateway: z
    .union([address, boundedListSchema(2, address)])
    .default([])
    .meta({
      normal: (value: string | string[] = []) => [value].flat().map(normalizeIp).toSorted(),
      description: "Default gateway, or a list with one for IPv4 and one for IPv6.",
      rule: "the link needs an address or DHCP in the same IP family; only one per IP family across all links",
      examples: ["192.0.2.1", ["192.0.2.1", "2001:db8::1"]],
    }),
  routes: boundedListSchema(64, route)
    .default([])
    .meta({
      normal: sortedRoutes,
      description: "Additional static routes.",
      rule: "at most 64 routes",
      examples: [[{ to: "198.51.100.0/24", via: "192.0.2.254" }]],
    }),
  mtu: integerRangeSchema(576, 65535)
    .optional()
    .meta({
      description:
        "MTU of the link in bytes. Default: 1500, the parent link's MTU for a VLAN, or the lowest MTU of a bridge's members.",
      rule: "576 to 65535; at least 1280 with IPv6",
      examples: [9000],
    }),
  disableOffloads: boundedListSchema(OFFLOADS.length, z.enum(OFFLOADS))
    .optional()
    .meta({
      normal: (names: readonly string[] = []) => (names.length === 0 ? undefined : [...new Set(names)].toSorted()),
      description:
        "Offloads to turn off on the physical interface, or on the physical members of the bond or bridge. Default: the driver's settings.",
      rule: `ethtool's names: ${OFFLOADS.join(", ")}; not with vlan`,
      examples: [["tso", "gso"]],
    }),
  disableEEE: z
    .boolean()
    .optional()
    .meta({
      normal: (isOff?: boolean) => (isOff === true ? true : undefined),
      description:
        "Whether to turn energy-efficient Ethernet off on the physical interface, or on the physical members of the bond or bridge. Default: false.",
      rule: "not with vlan",
      examples: [true],
    }),
  optional: z
    .boolean()
    .default(false)
    .meta({
      description: "If true, the node does not wait for this link, and its interfaces may be missing.",
      examples: [true],
    }),
});

export const networkLinksSchema = boundedListSchema(64, link)
  .optional()
  .meta({
    class: "guarded",
    isSet: true,
    description:
      "Physical network interfaces, bonds, VLANs and bridges. An interface that is not listed keeps the configuration it had at boot.",
    rule: "at most 64 links; the address that identifies the node cannot be changed or removed",
    examples: [[{ match: "eno1", addresses: ["192.0.2.10/24"], gateway: "192.0.2.1" }]],
  });

export const dnsSchema = z
  .strictObject({
    servers: boundedListSchema(3, address)
      .default([])
      .meta({
        class: "safe",
        normal: distinct(normalizeIp),
        description:
          "DNS servers that the node and its pods use instead of those from DHCP, router advertisements or the nameserver= kernel argument.",
        rule: "at most 3 IP addresses, because pods receive no more than that",
        examples: [["192.0.2.53"]],
      }),
    search: boundedListSchema(
      6,
      checkedStringSchema((value) =>
        isDnsName(withoutFinalDot(value)) ? undefined : networkValidationMessages.domain(value),
      ),
    )
      .default([])
      .meta({
        class: "safe",
        normal: distinct((domain) => withoutFinalDot(domain).toLowerCase()),
        description:
          "Search domains for names without a dot, tried in this order. Those from DHCP follow, unless dns.useDhcpDomains is false.",
        rule: "at most 6 domains",
        examples: [["site.example.net"]],
      }),
    useDhcpDomains: z
      .boolean()
      .optional()
      .meta({
        class: "safe",
        normal: (isUsed?: boolean) => (isUsed === false ? false : undefined),
        description:
          "Whether the node and its pods use the search domains from DHCP, router advertisements or a seed. Default: true.",
        examples: [false],
      }),
  })
  .optional()
  .meta({ description: "DNS resolver settings.", examples: [{ servers: ["192.0.2.53"] }] });

const ntpServer = checkedStringSchema(
  (value) =>
    parseIp(value) !== undefined || isDnsName(withoutFinalDot(value)) ? undefined : invalidValueMessages.host(value),
  { pattern: "^[A-Za-z0-9:][A-Za-z0-9.:-]*$", maxLength: 254 },
);

export const timeSyncSchema = z
  .strictObject({
    servers: boundedListSchema(8, ntpServer)
      .default([])
      .meta({
        class: "safe",
        normal: distinct((server) => normalizeIp(withoutFinalDot(server)).toLowerCase()),
        description: "NTP servers to use instead of those from DHCP or the corium.ntp= kernel argument.",
        rule: "at most 8 host names or IP addresses",
        examples: [["ntp.example.net"]],
      }),
    wait: z
      .boolean()
      .default(false)
      .meta({
        class: "safe",
        description:
          "Whether to wait for a response from an NTP server during the first boot, and before k0s starts at every boot.",
        examples: [true],
      }),
  })
  .optional()
  .meta({ description: "Time synchronization settings.", examples: [{ servers: ["ntp.example.net"], wait: true }] });
