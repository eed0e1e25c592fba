import { type RuleCase, ruleCases } from "../../test/support/rule-cases.ts";

const links = (shows: string, entries: string, ...findings: string[]): RuleCase => [
  shows,
  `role: controller\ndns: {servers: [192.0.2.53]}\nlinks: [${entries}]`,
  ...findings,
];
const BOND = "{name: bond0, bond: {members: [eno1, eno2]}}";
const FIXED = "match: eno1, addresses: [192.0.2.10/24]";
const HA = "cluster: {endpoint: 192.0.2.100}\nha: {enabled: true, virtualIP: 192.0.2.100/24, authPass: secret12";

ruleCases([
  ["fixed addresses without a DNS server", `role: single\nlinks: [{${FIXED}}]`, "no-dns links"],
  [
    "fixed addresses with only a search domain",
    `role: single\ndns: {search: [a.net]}\nlinks: [{${FIXED}}]`,
    "no-dns links",
  ],
  ["fixed addresses beside DHCP", `role: single\nlinks: [{${FIXED}}, {match: eno2, dhcp4: true}]`],
  links("a VLAN on a bond", `${BOND}, {name: bond0.7, vlan: {link: bond0, id: 7}}`),
  links("a link-local router", '{match: eno1, addresses: ["2001:db8::2/64"], gateway: "fe80::1"}'),
  links("any router of an IPv6 network", '{match: eno1, addresses: ["2001:db8::2/64"], gateway: "2001:db8::"}'),
  links("a gateway beside a lease", "{match: eno1, dhcp4: true, gateway: 192.0.2.1}"),
  links("no kind", "{dhcp4: true}", "missing links[0].match"),
  links("two kinds", "{match: eno3, bond: {members: [eno1]}}", "conflict links[0].bond"),
  links("a bond without a name", "{bond: {members: [eno1]}}", "missing links[0].name"),
  links("a bond without cards", "{name: b, bond: {members: []}}", "missing links[0].bond.members"),
  links("a card with a name", "{match: eno1, name: lan}", "conflict links[0].name"),
  links("a pattern for a card", '{match: "en*"}', "value links[0].match"),
  links("a name that is a path", "{name: ../b, bond: {members: [eno1]}}", "value links[0].name"),
  links("a member with an entry", `${BOND}, {match: eno2}`, "conflict links[0].bond.members[1]"),
  links(
    "one MAC in two spellings",
    '{match: "52:54:00:00:00:0a"}, {match: "52:54:00:00:00:0A"}',
    "conflict links[1].match",
  ),
  links("a VLAN on nothing", "{name: v, vlan: {link: eno1, id: 7}}", "reference links[0].vlan.link"),
  links("a VLAN on itself", "{name: v, vlan: {link: v, id: 7}}", "reference links[0].vlan.link"),
  links("tag 4095", `${BOND}, {name: v, vlan: {link: bond0, id: 4095}}`, "value links[1].vlan.id"),
  links(
    "one tag twice",
    `${BOND}, {name: v, vlan: {link: bond0, id: 7}}, {name: w, vlan: {link: bond0, id: 7}}`,
    "conflict links[2].vlan.id",
  ),
  links(
    "a VLAN larger than its link",
    `${BOND}, {name: v, vlan: {link: bond0, id: 7}, mtu: 9000}`,
    "conflict links[1].mtu",
  ),
  links("IPv6 in small packets", "{match: eno1, dhcp6: true, mtu: 1000}", "conflict links[0].mtu"),
  links("no prefix", "{match: eno1, addresses: [192.0.2.10], gateway: 192.0.2.1}", "value links[0].addresses[0]"),
  links("a broadcast address", "{match: eno1, addresses: [192.0.2.255/24]}", "value links[0].addresses[0]"),
  links("one address twice", `{${FIXED}}, {match: eno2, addresses: [192.0.2.10/25]}`, "conflict links[1].addresses[0]"),
  links("a gateway elsewhere", `{${FIXED}, gateway: 198.51.100.1}`, "conflict links[0].gateway"),
  links("itself as its gateway", `{${FIXED}, gateway: 192.0.2.10}`, "conflict links[0].gateway"),
  links("the broadcast address as its gateway", `{${FIXED}, gateway: 192.0.2.255}`, "conflict links[0].gateway"),
  links("IPv4 written as IPv6", '{match: eno1, addresses: ["::ffff:192.0.2.10/120"]}', "value links[0].addresses[0]"),
  links(
    "one route in two spellings",
    `{${FIXED}, routes: [{to: 10.1.0.0/16}, {to: 10.1.0.5/16}]}`,
    "conflict links[0].routes[1].to",
  ),
  links(
    "a default route that ties with the gateway",
    `{${FIXED}, gateway: 192.0.2.1, routes: [{to: 0.0.0.0/0, via: 192.0.2.2}]}`,
    "conflict links[0].routes[0].to",
  ),
  links("a spare gateway", `{${FIXED}, gateway: 192.0.2.1, routes: [{to: 0.0.0.0/0, via: 192.0.2.2, metric: 101}]}`),
  links("two gateways", `{${FIXED}, gateway: [192.0.2.1, 192.0.2.2]}`, "conflict links[0].gateway[1]"),
  links(
    "a router of another family",
    `{${FIXED}, routes: [{to: "::/0", via: 192.0.2.1}]}`,
    "conflict links[0].routes[0].via",
  ),
  links("in the pods' range", "{match: eno1, addresses: [10.244.3.4/24]}", "conflict links[0].addresses[0]"),
  [
    "the virtual address on a member",
    `role: controller\nlinks: [${BOND}]\n${HA}, interface: eno1}`,
    "conflict ha.interface",
  ],
  [
    "the virtual address as its own",
    `role: controller\ndns: {servers: [192.0.2.53]}\nlinks: [{match: eno1, addresses: [192.0.2.100/24]}]\n${HA}}`,
    "conflict links[0].addresses[0]",
  ],
  [
    "the name of an overlay",
    `role: single\nwireguard: [{name: bond0, address: 10.9.0.1/24, generateKey: true}]\nlinks: [${BOND}]`,
    "conflict links[0].name",
  ],
  ["a name server by name", "role: single\ndns: {servers: [ns.example.net]}", "value dns.servers[0]"],
  [
    "four name servers",
    "role: single\ndns: {servers: [192.0.2.1, 192.0.2.2, 192.0.2.3, 192.0.2.4]}",
    "value dns.servers",
  ],
  ["two lines as a domain", 'role: single\ndns: {search: ["a\\nDNS=192.0.2.9"]}', "value dns.search[0]"],
  ["two time servers in one", 'role: single\ntime: {servers: ["a b"]}', "value time.servers[0]"],
]);
