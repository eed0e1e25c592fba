import { expect, test } from "bun:test";
import type { Document } from "../../config/document.ts";
import { parseDocument } from "../../config/load.ts";
import type { NetworkLink } from "../machine/facts.ts";
import { lintNetworkInterfaces, lintNodeAddressesKept } from "./lint.ts";
import { predictNetworkState } from "./predict.ts";

const [MAC, OTHER_MAC] = ["52:54:00:00:00:01", "52:54:00:00:00:02"];
const LEASE = { family: 4, address: "192.0.2.50", prefix: 24, scope: "global", isDynamic: true } as const;
const HA = "cluster: {endpoint: 192.0.2.100}\nha: {enabled: true, virtualIP: 192.0.2.100/24, authPass: secret12}";

function parse(links: string, more = ""): Document {
  const { document, findings } = parseDocument(`role: controller\nlinks: [${links}]\n${more}`, { nowMs: 0 });
  if (document === undefined) throw new Error(JSON.stringify(findings));
  return document;
}

const nic = (name: string, mac: string): NetworkLink => ({
  name,
  mac,
  mtu: 1500,
  isUp: true,
  hasCarrier: true,
  isLoopback: false,
  addresses: [],
});
const NICS = [nic("eno1", MAC), nic("eno2", OTHER_MAC)];

/** The node's lease is on the link with DHCP in `before`, or else on eno1. eno2 has a second default route. */
function isAccepted(before: string, after: string, more = ""): boolean {
  const running = parse(before, more);
  const leased = running.links?.find(({ dhcp4 }) => dhcp4)?.name ?? "eno1";
  const { links } = predictNetworkState(running, { links: NICS, routes: [] });
  const network = {
    links: links.map((link) => (link.name === leased ? { ...link, addresses: [LEASE] } : link)),
    routes: [leased, "eno2"].map((device) => ({ family: 4 as const, destination: "default", device, metric: 1024 })),
  };
  return lintNodeAddressesKept({ running, proposal: parse(after, more), recorded: {}, network }).length === 0;
}

const stacked = (kind: string, mac: string, member = "eno1"): string =>
  `{name: ${kind}0, ${kind}: {members: [${member}]}, dhcp4: true, macAddress: "${mac}"}`;
const BRIDGE = stacked("bridge", MAC);
const BRIDGED_BOND = `{name: bond0, bond: {members: [eno1]}}, ${stacked("bridge", MAC, "bond0")}`;
const vlanOnBond = (mac: string): string =>
  `{name: b, bond: {members: [eno1]}, macAddress: "${mac}"}, {name: v, vlan: {link: b, id: 7}, dhcp4: true}`;

test.each([
  ["moves to a bridge with the same MAC address", "", BRIDGE],
  ["moves to a bond with the same MAC address", "", stacked("bond", MAC)],
  ["moves from a bond to a bridge above it", stacked("bond", MAC), BRIDGED_BOND],
  ["returns to an unlisted interface", BRIDGED_BOND, ""],
  ["returns to a listed interface", BRIDGE, "{match: eno1, dhcp4: true}"],
  ["gets the lowest metric", "", "{match: eno1, dhcp4: true, dhcpMetric: 200}"],
  ["gets a backup link", "", "{match: eno2, dhcp4: true, dhcpMetric: 2000}"],
])("accepts a change in which the node's lease %s", (_, before, after) => {
  expect(isAccepted(before, after)).toBe(true);
});

test.each([
  ["moves to a bridge with another MAC address", "", stacked("bridge", OTHER_MAC)],
  ["is on a bridge whose MAC address changes", BRIDGE, stacked("bridge", OTHER_MAC)],
  ["is on a VLAN whose parent's MAC address changes", vlanOnBond(MAC), vlanOnBond(OTHER_MAC)],
  ["returns to an interface with another MAC address", stacked("bridge", OTHER_MAC), ""],
  ["loses the default route to a listed link", "", "{match: eno2, dhcp4: true, dhcpMetric: 200}"],
  ["loses the default route to an unlisted link", "", "{match: eno1, dhcp4: true, dhcpMetric: 2000}"],
])("refuses a change in which the node's lease %s", (_, before, after) => {
  expect(isAccepted(before, after)).toBe(false);
});

test("refuses to move the lease of a node with a virtual IP", () => {
  expect(isAccepted("", BRIDGE, HA)).toBe(false);
});

test("refuses the MAC address of an interface that keeps its boot settings", () => {
  const findings = lintNetworkInterfaces(parse(stacked("bond", OTHER_MAC)), { links: NICS, routes: [] });
  expect(findings).toMatchObject([{ code: "link-taken", path: "links[0].macAddress" }]);
});

test("a bridge may have the name of the document's earlier bridge, but not of another program's", () => {
  const lint = (more: Partial<NetworkLink>) =>
    lintNetworkInterfaces(parse(BRIDGED_BOND), {
      links: [...NICS, { ...nic("bridge0", MAC), kind: "bridge", ...more }],
      routes: [],
    });
  expect(lint({ isUplinkBridge: true })).toEqual([]);
  expect(lint({})).toMatchObject([{ code: "link-taken" }]);
});
