import { type RuleCase, testRuleCases } from "../../test/support/rule-cases.ts";

const links = (name: string, entries: string, ...findings: string[]): RuleCase => [
  name,
  `role: controller\ndns: {servers: [192.0.2.53]}\nlinks: [${entries}]`,
  ...findings,
];
const BOND = "{name: bond0, bond: {members: [eno1, eno2]}}";
const FIXED = "match: eno1, addresses: [192.0.2.10/24]";
const HA = "cluster: {endpoint: 192.0.2.100}\nha: {enabled: true, virtualIP: 192.0.2.100/24, authPass: secret12";

testRuleCases([
  ["warns about static addresses without a DNS server", `role: single\nlinks: [{${FIXED}}]`, "no-dns links"],
  [
    "warns about static addresses with only a search domain",
    `role: single\ndns: {search: [a.net]}\nlinks: [{${FIXED}}]`,
    "no-dns links",
  ],
  ["warns about links with only IPv6", "role: single\nlinks: [{match: eno1, dhcp6: true}]", "unusable links"],
  [
    "accepts links with only IPv6 below an overlay that has the node's address",
    "role: single\nlinks: [{match: eno1, dhcp6: true}]\nwireguard: [{name: wg0, address: 10.9.0.1/24, generateKey: true, nodeAddress: true}]",
  ],
  ["accepts static addresses alongside DHCP", `role: single\nlinks: [{${FIXED}}, {match: eno2, dhcp4: true}]`],
  links("accepts a VLAN on a bond", `${BOND}, {name: bond0.7, vlan: {link: bond0, id: 7}}`),
  links(
    "accepts a link-local gateway",
    '{match: eno1, addresses: [192.0.2.2/24, "2001:db8::2/64"], gateway: "fe80::1"}',
  ),
  links(
    "accepts the IPv6 subnet-router anycast address as a gateway",
    '{match: eno1, addresses: [192.0.2.2/24, "2001:db8::2/64"], gateway: "2001:db8::"}',
  ),
  links("accepts a gateway together with DHCP", "{match: eno1, dhcp4: true, gateway: 192.0.2.1}"),
  links(
    "warns about DHCP on a bond without macAddress",
    "{name: b, bond: {members: [eno1]}, dhcp4: true}",
    "generated-mac links[0].dhcp4",
  ),
  links(
    "warns about DHCP on a bridge without macAddress",
    "{name: b, bridge: {members: [eno1]}, dhcp4: true}",
    "generated-mac links[0].dhcp4",
  ),
  links(
    "warns about DHCP on a VLAN of such a bond",
    `${BOND}, {name: v, vlan: {link: bond0, id: 7}, dhcp4: true}`,
    "generated-mac links[1].dhcp4",
  ),
  ...["eno1", "01:00:5e:00:00:01", "00:00:00:00:00:00"].map((mac) =>
    links(
      `refuses macAddress ${mac}`,
      `{name: b, bond: {members: [eno1]}, macAddress: "${mac}"}`,
      "value links[0].macAddress",
    ),
  ),
  links(
    "refuses macAddress on a physical interface",
    '{match: eno1, macAddress: "52:54:00:00:00:0a"}',
    "conflict links[0].macAddress",
  ),
  links("refuses dhcpMetric without DHCP", `{${FIXED}, dhcpMetric: 200}`, "conflict links[0].dhcpMetric"),
  links("requires a kind of link", "{dhcp4: true}", "missing links[0].match"),
  links("refuses both match and bond", "{match: eno3, bond: {members: [eno1]}}", "conflict links[0].bond"),
  links("refuses a bond without a name", "{bond: {members: [eno1]}}", "missing links[0].name"),
  links("refuses a bond without members", "{name: b, bond: {members: []}}", "missing links[0].bond.members"),
  links("refuses a name on a physical interface", "{match: eno1, name: lan}", "conflict links[0].name"),
  links("refuses a glob in match", '{match: "en*"}', "value links[0].match"),
  links("refuses a name that is a path", "{name: ../b, bond: {members: [eno1]}}", "value links[0].name"),
  links(
    "refuses a bond member that also has its own entry",
    `${BOND}, {match: eno2}`,
    "conflict links[0].bond.members[1]",
  ),
  links(
    "refuses the same MAC address in two spellings",
    '{match: "52:54:00:00:00:0a"}, {match: "52:54:00:00:00:0A"}',
    "conflict links[1].match",
  ),
  links("refuses a VLAN on an undeclared link", "{name: v, vlan: {link: eno1, id: 7}}", "reference links[0].vlan.link"),
  links("refuses a VLAN on itself", "{name: v, vlan: {link: v, id: 7}}", "reference links[0].vlan.link"),
  links("refuses VLAN ID 4095", `${BOND}, {name: v, vlan: {link: bond0, id: 4095}}`, "value links[1].vlan.id"),
  links(
    "refuses a duplicate VLAN ID on one link",
    `${BOND}, {name: v, vlan: {link: bond0, id: 7}}, {name: w, vlan: {link: bond0, id: 7}}`,
    "conflict links[2].vlan.id",
  ),
  links(
    "refuses a VLAN MTU above that of its parent",
    `${BOND}, {name: v, vlan: {link: bond0, id: 7}, mtu: 9000}`,
    "conflict links[1].mtu",
  ),
  links(
    "refuses IPv6 with an MTU below 1280",
    "{match: eno1, dhcp4: true, dhcp6: true, mtu: 1000}",
    "conflict links[0].mtu",
  ),
  links(
    "refuses an address without a prefix length",
    "{match: eno1, addresses: [192.0.2.10], gateway: 192.0.2.1}",
    "value links[0].addresses[0]",
  ),
  links("refuses a broadcast address", "{match: eno1, addresses: [192.0.2.255/24]}", "value links[0].addresses[0]"),
  links(
    "refuses a duplicate address",
    `{${FIXED}}, {match: eno2, addresses: [192.0.2.10/25]}`,
    "conflict links[1].addresses[0]",
  ),
  links("warns about a gateway outside the subnet", `{${FIXED}, gateway: 198.51.100.1}`, "off-subnet links[0].gateway"),
  links(
    "warns about an IPv6 next hop outside the subnet",
    '{match: eno1, addresses: [192.0.2.2/24, "2001:db8::2/64"], routes: [{to: "::/0", via: "2001:db8:1::1"}]}',
    "off-subnet links[0].routes[0].via",
  ),
  links(
    "accepts any gateway for a /32 or /128 address",
    '{match: eno1, addresses: [192.0.2.10/32, "2001:db8::2/128"], gateway: [198.51.100.1, "2001:db8:1::1"]}',
  ),
  links(
    "accepts a gateway that a link route leads to",
    `{${FIXED}, gateway: 198.51.100.1, routes: [{to: 198.51.100.1/32}]}`,
  ),
  links(
    "refuses a gateway of a family that the link has no address in",
    `{${FIXED}, gateway: "fe80::1"}`,
    "conflict links[0].gateway",
  ),
  links(
    "accepts the bond options with LACP",
    "{name: b, bond: {members: [eno1], mode: 802.3ad, lacpRate: fast, transmitHashPolicy: layer3+4}}",
  ),
  links(
    "refuses the bond options in the default mode",
    "{name: b, bond: {members: [eno1], lacpRate: fast, transmitHashPolicy: layer3+4}}",
    "conflict links[0].bond.lacpRate",
    "conflict links[0].bond.transmitHashPolicy",
  ),
  links(
    "refuses only the LACP rate with balance-xor",
    "{name: b, bond: {members: [eno1], mode: balance-xor, lacpRate: slow, transmitHashPolicy: layer2+3}}",
    "conflict links[0].bond.lacpRate",
  ),
  links(
    "reports only the mode if that is invalid",
    "{name: b, bond: {members: [eno1], mode: lacp, lacpRate: fast}}",
    "value links[0].bond.mode",
  ),
  links(
    "recognizes a MAC address with hyphens and in dotted groups",
    "{match: 52-54-00-00-00-0A}, {match: 5254.0000.000a}",
    "conflict links[1].match",
  ),
  links("refuses its own address as the gateway", `{${FIXED}, gateway: 192.0.2.10}`, "conflict links[0].gateway"),
  links(
    "refuses the broadcast address as the gateway",
    `{${FIXED}, gateway: 192.0.2.255}`,
    "conflict links[0].gateway",
  ),
  links(
    "refuses an IPv4-mapped address",
    '{match: eno1, addresses: ["::ffff:192.0.2.10/120"]}',
    "value links[0].addresses[0]",
  ),
  links(
    "refuses the same route in two spellings",
    `{${FIXED}, routes: [{to: 10.1.0.0/16}, {to: 10.1.0.5/16}]}`,
    "conflict links[0].routes[1].to",
  ),
  links(
    "refuses a default route with the same metric as the gateway",
    `{${FIXED}, gateway: 192.0.2.1, routes: [{to: 0.0.0.0/0, via: 192.0.2.2}]}`,
    "conflict links[0].routes[0].to",
  ),
  links(
    "accepts a backup gateway with a higher metric",
    `{${FIXED}, gateway: 192.0.2.1, routes: [{to: 0.0.0.0/0, via: 192.0.2.2, metric: 101}]}`,
  ),
  links(
    "refuses two gateways of one IP family",
    `{${FIXED}, gateway: [192.0.2.1, 192.0.2.2]}`,
    "conflict links[0].gateway[1]",
  ),
  links(
    "refuses a next hop of another IP family",
    `{${FIXED}, routes: [{to: "::/0", via: 192.0.2.1}]}`,
    "conflict links[0].routes[0].via",
  ),
  links(
    "refuses an address in the pod range",
    "{match: eno1, addresses: [10.244.3.4/24]}",
    "conflict links[0].addresses[0]",
  ),
  [
    "refuses the virtual IP on a bond member",
    `role: controller\nlinks: [${BOND}]\n${HA}, interface: eno1}`,
    "conflict ha.interface",
  ],
  [
    "refuses the virtual IP as a static address",
    `role: controller\ndns: {servers: [192.0.2.53]}\nlinks: [{match: eno1, addresses: [192.0.2.100/24]}]\n${HA}}`,
    "conflict links[0].addresses[0]",
  ],
  [
    "refuses a link with the name of an overlay",
    `role: single\nwireguard: [{name: bond0, address: 10.9.0.1/24, generateKey: true}]\nlinks: [${BOND}]`,
    "conflict links[0].name",
  ],
  ["refuses a hostname as a DNS server", "role: single\ndns: {servers: [ns.example.net]}", "value dns.servers[0]"],
  [
    "refuses four DNS servers",
    "role: single\ndns: {servers: [192.0.2.1, 192.0.2.2, 192.0.2.3, 192.0.2.4]}",
    "value dns.servers",
  ],
  [
    "refuses a search domain with a line break",
    'role: single\ndns: {search: ["a\\nDNS=192.0.2.9"]}',
    "value dns.search[0]",
  ],
  ["refuses a search domain that is only a dot", 'role: single\ndns: {search: ["."]}', "value dns.search[0]"],
  ["refuses two NTP servers in one entry", 'role: single\ntime: {servers: ["a b"]}', "value time.servers[0]"],
]);
