/** test/loop/firewall.loop.test.ts sends packets through these rules. This file checks which rules a document gets. */
import { expect, test } from "bun:test";
import { parseDocument } from "../../config/load.ts";
import { filtersIncomingTraffic, renderFirewall } from "./render.ts";

const FIREWALL = "firewall: {operators: [198.51.100.0/24], members: [192.0.2.0/24]}";
const WORKER = "role: worker\njoin: {tokenFrom: {file: /run/token}}";
const HA = "cluster: {endpoint: 10.9.0.100}\nha: {enabled: true, virtualIP: 10.9.0.100/24, authPass: secret";

function render(...blocks: readonly string[]): string {
  const { document, findings } = parseDocument(blocks.join("\n"), { nowMs: 0 });
  if (document === undefined) throw new Error(JSON.stringify(findings));
  return renderFirewall(document)[0]?.content ?? "";
}

const openToMembers = (rules: string): string =>
  (rules.split("chain input")[1]?.match(/(?<=ip saddr @members4 ).*(?=accept)/g) ?? [])
    .map((match) => match.replace(/dport |meta l4proto /, "").trim() || "everything")
    .join("; ");

test("renders nothing for a node with neither a firewall nor an overlay", () => {
  expect(render("role: single\nfirewall: {enabled: false}")).toBe("");
});

test("lets operators reach pods only from a range that is narrower than /0", () => {
  const rules = render("role: single\nfirewall: {operators: [0.0.0.0/0, '2001:db8::/32']}");
  const prerouting = /chain prerouting.*chain input/s.exec(rules)?.[0];
  expect(prerouting).toContain("ip6 saddr { 2001:db8::/32 } accept");
  expect(prerouting).not.toMatch(/@operators|0\.0\.0\.0\/0/);
});

test.each([
  ["role: controller", "tcp 7443; tcp 6443; tcp 9443; tcp 8132; tcp 2380"],
  ["role: single", "tcp 7443; tcp 6443; tcp 9443; tcp 8132; tcp 10250; tcp 179; { 4, 41 }"],
  [
    "role: single\nnetwork: {cni: calico}",
    "tcp 7443; tcp 6443; tcp 9443; tcp 8132; tcp 10250; tcp 179; { 4, 41 }; udp 4789",
  ],
  [`role: controller\n${HA}}`, "tcp 7443; tcp 6443; tcp 6444; tcp 9443; tcp 8132; tcp 2380"],
  [WORKER, "tcp 7443; tcp 10250; tcp 179; { 4, 41 }; udp 4789"],
  [`${WORKER}\nnetwork: {cni: custom}`, "tcp 7443; tcp 10250; tcp 179; { 4, 41 }; udp 4789; everything"],
  [
    "role: controller\nk0s: {patch: {spec: {api: {port: 7000, k0sApiPort: '1 accept'}, konnectivity: {agentPort: 8232}}}}",
    "tcp 7443; tcp 7000; tcp 9443; tcp 8232; tcp 2380",
  ],
])("opens the ports that members need for %j", (blocks, ports) => {
  expect(openToMembers(render(blocks, FIREWALL))).toBe(ports);
});

test("accepts VRRP only on a controller with ha", () => {
  expect(render("role: controller", `${HA}}`, FIREWALL)).toContain("\n    meta l4proto { 112 } accept\n");
  expect(render("role: controller", FIREWALL)).not.toContain("112");
});

test("takes the IPv6 pod range from the patch, and nothing that is not a range", () => {
  const dualStack = "{enabled: true, IPv6podCIDR: 'fd01::/108', IPv6serviceCIDR: '::/0 } accept'}";
  const rules = render("role: single", `k0s: {patch: {spec: {network: {dualStack: ${dualStack}}}}}`, FIREWALL);
  expect(rules).toContain("elements = { fd01::/108 }");
  expect(rules).toContain("ip6 daddr { fd01::/108 } drop");
});

test("without a firewall block, drops only the node's own overlay addresses and a virtual IP on the overlay", () => {
  const overlay = "wireguard: [{name: wg0, address: [10.9.0.1/24, 'FD09::1/64', 'fe80::1/64'], generateKey: true}]";
  const dropsOf = (rules: string) => rules.match(/ip6? daddr .* drop/g);
  const rules = render("role: controller", overlay, `${HA}, interface: wg0}`);
  expect(dropsOf(rules)).toEqual(["ip daddr { 10.9.0.1, 10.9.0.100 } drop", "ip6 daddr { fd09::1 } drop"]);
  expect(dropsOf(render("role: controller", overlay, `${HA}}`))?.[0]).toBe("ip daddr { 10.9.0.1 } drop");
  expect([rules, render("role: single", FIREWALL)].map(filtersIncomingTraffic)).toEqual([false, true]);
});

test("the order and spelling of the entries do not change the rules", () => {
  const rulesOf = (operators: string, allow: string) =>
    render("role: single", `firewall: {operators: [${operators}], allow: [${allow}]}`);
  expect(rulesOf("192.0.2.7, '2001:DB8:0::7'", "{port: 80}, {port: '53', protocol: udp}, {port: 80}")).toBe(
    rulesOf("'2001:db8::7/128', 192.0.2.7/32", "{port: 53, protocol: udp}, {port: 80, protocol: tcp}"),
  );
});

const MESH = "wireguard: [{name: wg0, address: [10.9.0.1/24, 'fd09::1/64'], nodeAddress: true, generateKey: true}]";

test("gives Service traffic in kube-router's tunnels the overlay address, and keeps pod traffic off the LAN", () => {
  const sourcesOf = (rules: string) => rules.match(/(?<=oifname "tun-\*" .* snat ip6? to )\S+/g);
  expect(sourcesOf(render(WORKER, MESH))).toEqual(["10.9.0.1"]);
  expect(render(WORKER, MESH)).toContain("ip daddr 10.244.0.0/16 ct status dnat ct direction original drop");
  const dualStack = "{enabled: true, IPv6podCIDR: 'fd01::/108', IPv6serviceCIDR: 'fd02::/112'}";
  const rules = render("role: single", MESH, `k0s: {patch: {spec: {network: {dualStack: ${dualStack}}}}}`);
  expect(sourcesOf(rules)).toEqual(["10.9.0.1", "fd09::1"]);
  expect(rules).toContain("ip6 daddr fd01::/108 ip6 saddr fd01::/108 drop");
});

test("does not cut off a worker whose LAN is in the default pod range", () => {
  expect(render(WORKER, MESH)).toContain("rt ip nexthop 10.244.0.0/16 accept\n    ip daddr 10.244.0.0/16");
});

test.each([
  ["role: controller", MESH],
  ["role: single\nnetwork: {cni: calico}", MESH],
  ["role: single", MESH.replace("nodeAddress: true, ", "")],
])("leaves outgoing traffic alone unless kube-router runs on the overlay: %j", (role, overlay) => {
  expect(render(role, overlay)).not.toContain("postrouting");
});
