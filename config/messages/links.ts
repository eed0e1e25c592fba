import { joinWithOr, problem, quoteUserText, type ValidationProblem } from "./codes.ts";
import { suggestPrefixLength } from "./values.ts";

/** Messages about invalid `links`, `dns` and `time` settings. */
export const networkValidationMessages = {
  address: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid host IP address`,
      text.includes("%")
        ? "remove the interface after %; a router may be link-local without it, but a DNS server cannot be link-local, because pods could not reach it"
        : "e.g. 192.0.2.1 or 2001:db8::1",
    ),
  ownAddress: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a host IP address with a prefix length`,
      suggestPrefixLength(text) ?? "e.g. 192.0.2.10/24; the first and last address of a subnet cannot be used",
    ),
  name: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a valid name for a new link`,
      "use up to 15 characters of a-z, 0-9, dots and hyphens, starting with a letter, e.g. bond0 or bond0.7",
    ),
  domain: (text: string): ValidationProblem =>
    problem("value", `${quoteUserText(text)} is not a valid domain name`, "e.g. site.example.net"),
  noDns: (): ValidationProblem =>
    problem(
      "no-dns",
      "no link uses DHCP and no DNS server is set; without one, names do not resolve and CoreDNS crashes in a loop",
      "set dns.servers, unless the node gets one from another interface or from nameserver= at boot",
    ),
  onlyIpv6: (): ValidationProblem =>
    problem(
      "unusable",
      "the links have only IPv6, but the node needs an IPv4 address and waits until it has one",
      "add an IPv4 address or dhcp4, unless the node gets one on another interface",
    ),
  kindMissing: (): ValidationProblem =>
    problem(
      "missing",
      "a link must have one of match, bond, vlan or bridge",
      "for a physical interface, use e.g. match: eno1",
    ),
  nameMissing: (): ValidationProblem =>
    problem("missing", "a bond, VLAN or bridge needs a name", "e.g. bond0, vlan7 or br0"),
  membersMissing: (): ValidationProblem =>
    problem("missing", "a bond needs at least one member interface", "e.g. members: [eno1, eno2]"),
  cardName: (): ValidationProblem =>
    problem(
      "conflict",
      "a physical interface cannot be renamed",
      "remove name; match already identifies the interface",
    ),
  twice: (what: string, first: string): ValidationProblem =>
    problem("conflict", `${quoteUserText(what)} is already used by ${first}`, "remove or change one of the two"),
  parent: (link: string): ValidationProblem =>
    problem(
      "reference",
      `${quoteUserText(link)} is not an interface, bond or bridge in links`,
      "use the exact match or name of the parent entry; if it only carries VLANs, add an entry with only match",
    ),
  parentMtu: (mtu: number, most: number): ValidationProblem =>
    problem("conflict", `MTU ${mtu} exceeds the parent link's MTU of ${most}`, "raise the mtu of the parent link"),
  ipv6Mtu: (mtu: number): ValidationProblem =>
    problem("conflict", `IPv6 needs an MTU of at least 1280, got ${mtu}`, "raise the mtu"),
  routerNotAHost: (router: string): ValidationProblem =>
    problem(
      "conflict",
      `router ${quoteUserText(router)} is the link's own address, or the first or last address of its subnet`,
      "use the address of the router",
    ),
  routerWithoutAddress: (router: string, family: number): ValidationProblem =>
    problem(
      "conflict",
      `router ${quoteUserText(router)} is unreachable, because this link has no IPv${family} address`,
      `add one to addresses, or set dhcp${family}: true`,
    ),
  offSubnet: (router: string, family: number): ValidationProblem =>
    problem(
      "off-subnet",
      `router ${quoteUserText(router)} is outside the subnets of this link; the node assumes that it is directly reachable`,
      `check the address and the prefix length; if they are correct, add a route to ${router}/${family === 4 ? 32 : 128} without via`,
    ),
  linkLocalServer: (address: string): ValidationProblem =>
    problem(
      "link-local",
      `${quoteUserText(address)} is a link-local address, which is unreachable without an interface`,
      "use a global or unique local (fd00::/8) address of that host",
    ),
  serviceName: (name: string): ValidationProblem =>
    problem(
      "unusable",
      `${quoteUserText(name)} names a Kubernetes Service, but the node does not use the cluster's DNS`,
      "use an IP address, or a name that the node's DNS servers resolve",
    ),
  localName: (name: string): ValidationProblem =>
    problem(
      "unusable",
      `the node has no mDNS, and resolves ${quoteUserText(name)} only with a matching search domain from DHCP`,
      "use an IP address, or set dns.servers to a DNS server that has the name",
    ),
  bondOption: (option: string, mode: string, modes: readonly string[]): ValidationProblem =>
    problem(
      "conflict",
      `${option} does not apply to a bond in mode ${mode}`,
      `remove it, or set mode to ${joinWithOr(modes)}`,
    ),
  secondGateway: (family: number, first: string): ValidationProblem =>
    problem(
      "conflict",
      `the IPv${family} default gateway is already set by ${first}`,
      "for a backup gateway, add a route to 0.0.0.0/0 or ::/0 with a metric above 100",
    ),
  routeFamily: (to: string, via: string): ValidationProblem =>
    problem(
      "conflict",
      `${quoteUserText(to)} and ${quoteUserText(via)} are in different IP families`,
      "use a router in the same family (IPv4 or IPv6) as the destination",
    ),
  haMember: (card: string): ValidationProblem =>
    problem(
      "conflict",
      `${quoteUserText(card)} is a bond member and cannot hold the virtual IP`,
      "use the bond's name instead",
    ),
  macAddress: (text: string): ValidationProblem =>
    problem(
      "value",
      `${quoteUserText(text)} is not a unicast MAC address`,
      'write out the address of a member, e.g. "52:54:00:12:34:56"',
    ),
  noPhysicalInterface: (): ValidationProblem =>
    problem(
      "conflict",
      "this link has no physical interface of its own",
      "move the field to the interface or bond that carries the link",
    ),
  macAddressNotAllowed: (): ValidationProblem =>
    problem(
      "conflict",
      "only a bond or a bridge can be given a MAC address",
      "remove macAddress; to select an interface by its MAC address, put the address in match",
    ),
  generatedMac: (name: string): ValidationProblem =>
    problem(
      "generated-mac",
      `${name} gets a generated MAC address, so DHCP reservations for its members do not apply to this link`,
      `set macAddress on ${name} to the MAC address that has the reservation; in a cluster file, do so in each machine's document`,
    ),
  sharedMac: (name: string, other: string): ValidationProblem =>
    problem(
      "conflict",
      `${name} and ${other} would both have this MAC address`,
      "put links in each machine's document, with a MAC address of that machine",
    ),
  haAmbiguousMac: (name: string): ValidationProblem =>
    problem(
      "conflict",
      `${name} can share this MAC address with its members and VLANs, so it does not identify one interface`,
      `use the link's name instead, e.g. ${name}`,
    ),
  metricWithoutDhcp: (): ValidationProblem =>
    problem(
      "conflict",
      "dhcpMetric does not apply to a link without DHCP",
      "set dhcp4 or dhcp6 to true, or remove dhcpMetric; a static route has its own metric in routes",
    ),
  virtual: (address: string): ValidationProblem =>
    problem(
      "conflict",
      `${quoteUserText(address)} is the virtual IP, which moves between controllers`,
      "give the link a different address",
    ),
};
