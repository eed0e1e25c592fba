import { expect, test } from "bun:test";
import { parseDocument } from "../config/load.ts";
import { parseDesiredLinkState } from "../provision/network/parse.ts";
import { renderDnsFiles, renderNetworkdFiles, renderNtpFiles } from "./network.ts";

function parse(blocks: string) {
  const { document, findings } = parseDocument(`role: controller\n${blocks}`, { nowMs: 0 });
  if (document === undefined) throw new Error(JSON.stringify(findings));
  return document;
}

const render = (link: string): string =>
  renderNetworkdFiles(parse(`links: [{${link}}]`))
    .map(({ content }) => content)
    .join("");

test.each([
  ["addresses: [192.0.2.10/32]", "198.51.100.1", true],
  ["addresses: [192.0.2.10/24]", "198.51.100.1", true],
  ['addresses: ["2001:db8::2/128"]', "2001:db8:1::1", true],
  ['addresses: ["2001:db8::2/64"], dhcp4: true', "2001:db8:1::1", true],
  ["addresses: [192.0.2.10/24]", "192.0.2.1", false],
  ['addresses: ["2001:db8::2/128"]', "fe80::1", false],
  ["dhcp4: true", "198.51.100.1", false],
])("with %s, the gateway %s has the onlink flag: %p", (settings, gateway, isOnLink) => {
  const text = render(`match: eno1, ${settings}, gateway: "${gateway}"`);
  expect(text.includes("GatewayOnLink=yes")).toBe(isOnLink);
  expect(parseDesiredLinkState(text).gateways).toEqual([gateway]);
});

test("a route through a router outside the subnet has the onlink flag, and the link route to it does not", () => {
  const text = render(
    "match: eno1, addresses: [192.0.2.10/32], routes: [{to: 198.51.100.1/32}, {to: 0.0.0.0/0, via: 198.51.100.1}]",
  );
  expect(text.split("\n[Route]\n").slice(1)).toEqual([
    "Destination=0.0.0.0/0\nGateway=198.51.100.1\nMetric=100\nGatewayOnLink=yes\n",
    "Destination=198.51.100.1/32\nMetric=100\n",
  ]);
});

const bond = (options: string): string => render(`name: b, bond: {members: [eno1], mode: 802.3ad, ${options}}`);

test("renders the bond options, and nothing for the kernel's defaults", () => {
  expect(bond("lacpRate: fast, transmitHashPolicy: layer3+4")).toContain(
    "[Bond]\nMode=802.3ad\nMIIMonitorSec=100ms\nLACPTransmitRate=fast\nTransmitHashPolicy=layer3+4\n",
  );
  expect(bond("lacpRate: slow, transmitHashPolicy: layer2")).toBe(bond(""));
  expect(bond("")).toContain("Description=in b (802.3ad)\n");
});

test.each([
  "52:54:00:AB:CD:EF",
  "52-54-00-AB-CD-EF",
  "5254.00ab.cdef",
  "5254-00AB-CDEF",
  "525400-abcdef",
  "525400ABCDEF",
])("%s is the same MAC address in every field", (mac) => {
  const documentsWith = (id: string) =>
    [
      `links: [{match: "${id}"}, {name: v, vlan: {link: "${id}", id: 7}}]`,
      `links: [{name: b, bond: {members: ["${id}"]}}]`,
      `cluster: {endpoint: 192.0.2.9}\nha: {enabled: true, virtualIP: 192.0.2.9/24, authPass: a, interface: "${id}"}`,
    ].map(parse);
  expect(documentsWith(mac)).toEqual(documentsWith("52:54:00:ab:cd:ef"));
});

test("drops the final dot of a search domain and of an NTP server", () => {
  const document = parse("dns: {search: [example.net., example.net]}\ntime: {servers: [ntp.example.net.]}");
  expect(renderDnsFiles(document)[0]?.content).toEndWith("Domains=example.net\n");
  expect(renderNtpFiles(document)[0]?.content).toEndWith("NTP=ntp.example.net\n");
});

test("a bond's MAC address is in its members' files too, so that they rejoin the recreated bond", () => {
  const text = render("name: b, bond: {members: [eno1]}, macAddress: 52-54-00-AB-CD-EF");
  expect(text).toContain("Kind=bond\nMACAddress=52:54:00:ab:cd:ef\n");
  expect(text).toContain("Description=in b (active-backup, MACAddress=52:54:00:ab:cd:ef)\n");
});

test("dhcpMetric applies to DHCP and to router advertisements", () => {
  const sections = render("match: eno1, dhcp4: true, dhcp6: true, dhcpMetric: 2000").split("\n\n");
  const names = sections.filter((text) => text.includes("RouteMetric=2000")).map((text) => text.split("\n")[0]);
  expect(names).toEqual(["[DHCPv4]", "[IPv6AcceptRA]"]);
});

test("each member of a bridge gets one file, which keeps no addresses", () => {
  const links = "links: [{match: eno1, mtu: 9000}, {name: br0, bridge: {members: [eno1, eno2]}, mtu: 9000}]";
  const members = renderNetworkdFiles(parse(links)).filter(({ path }) => path.includes("eno"));
  expect(members.map(({ content }) => content.match(/^(?:MTUBytes|Bridge|KeepConfiguration)=.*/gm)?.join())).toEqual([
    "MTUBytes=9000,Bridge=br0",
    "MTUBytes=9000,Bridge=br0",
  ]);
});
