import { type RuleCase, testRuleCases } from "../../test/support/rule-cases.ts";

const bridge = (name: string, members: string, others: string, ...findings: string[]): RuleCase => [
  name,
  `role: single\nlinks: [{name: br0, bridge: {members: [${members}]}}, ${others}]`,
  ...findings,
];
const BOND = "{name: bond0, bond: {members: [eno1]}}";
const vlanOn = (link: string): string => `{name: v, vlan: {link: ${link}, id: 7}}`;
const MEMBER = "conflict links[0].bridge.members[0]";
const withHa = (id: string): string => `role: controller
cluster: {endpoint: 192.0.2.100}
ha: {enabled: true, virtualIP: 192.0.2.100/24, authPass: secret12, interface: "${id}"}
links: [{name: br0, bridge: {members: [eno1]}, macAddress: "52:54:00:00:00:0a"}]`;

testRuleCases([
  bridge("accepts an interface and a bond as members", "eno2, bond0", BOND),
  bridge("accepts a VLAN as a member", "v", `${BOND}, ${vlanOn("bond0")}`),
  bridge("accepts a VLAN on a bridge", "eno1", vlanOn("br0")),
  bridge("accepts a member with an entry of its own", "eno1", "{match: eno1, dhcp4: false, addresses: []}"),
  bridge("refuses a bridge without members", "", "", "missing links[0].bridge.members"),
  bridge("refuses a bridge in itself", "br0", "", MEMBER),
  bridge("refuses a VLAN on the bridge as a member", "v", vlanOn("br0"), MEMBER),
  bridge("refuses a bond's member", "eno1", BOND, MEMBER),
  bridge(
    "refuses a member of two bridges",
    "eno1",
    "{name: br1, bridge: {members: [eno1]}}",
    "conflict links[1].bridge.members[0]",
  ),
  bridge("refuses DHCP on a member", "eno1", "{match: eno1, dhcp4: true}", "conflict links[1].dhcp4"),
  bridge("refuses the CNI's name", "eno1", "{name: kube-bridge, bridge: {members: [eno2]}}", "value links[1].name"),
  bridge(
    "refuses an MTU above a member's",
    "eno2",
    `{name: br1, bridge: {members: [bond0]}, mtu: 9000}, ${BOND}`,
    "conflict links[1].mtu",
  ),
  ["accepts the virtual IP on a bridge", withHa("br0")],
  ["refuses the virtual IP on a member", withHa("eno1"), "conflict ha.interface"],
  ["refuses the bridge's MAC address as ha.interface", withHa("52:54:00:00:00:0A"), "conflict ha.interface"],
]);
