import { expect, test } from "bun:test";
import fc from "fast-check";
import { proxmoxSeedFiles } from "../../test/support/seeds.ts";
import type { NetworkLink } from "../machine/facts.ts";
import { parseNetworkConfig } from "./network-config.ts";
import { renderSeedLinkFiles } from "./render.ts";

const MAC = "bc:24:11:00:00:01";
const nic = (name: string, mac: string): NetworkLink => ({
  name,
  mac,
  mtu: 1500,
  isUp: true,
  hasCarrier: true,
  isLoopback: false,
  addresses: [],
});
const NICS = [nic("ens18", MAC), nic("ens19", "bc:24:11:00:00:02")];
const v1 = (subnets: string): string => `version: 1\nconfig: [{type: physical, name: ens18, subnets: [${subnets}]}]`;
const v2 = (settings: string, id = "ens18"): string => `version: 2\nethernets: {${id}: {${settings}}}`;

/** Returns the lines that depend on the seed, or the error. */
function render(text: string, nics = NICS): string {
  const parsed = parseNetworkConfig(Buffer.from(text));
  const files = parsed.ok ? renderSeedLinkFiles(parsed.value, nics) : parsed;
  const pattern = /^(?:Name|\w*Address|DHCP|DNS|Domains|Destination|Gateway\w*|Metric|MTUBytes)=.*/gm;
  return files.ok ? files.value.flatMap(({ content }) => content.match(pattern)).join(" ") : files.error;
}

test("gives the same link for Proxmox's version 1 and for both spellings of version 2", () => {
  const proxmox = proxmoxSeedFiles({
    name: "a",
    mac: MAC,
    address: "192.0.2.7",
    gateway: "192.0.2.1",
    dns: "192.0.2.53",
  });
  const common = `match: {macaddress: ${MAC.toUpperCase()}}, set-name: eth0, dhcp4: no, addresses: [192.0.2.7/24], nameservers: {addresses: [192.0.2.53], search: [site.example]}`;
  for (const text of [
    proxmox["network-config"],
    v2(`${common}, gateway4: 192.0.2.1`, "id0"),
    `network:\n${v2(`${common}, routes: [{to: default, via: 192.0.2.1}]`).replace(/^/gm, "  ")}`,
  ])
    expect(render(text)).toBe(
      `PermanentMACAddress=${MAC} DNS=192.0.2.53 Domains=site.example Address=192.0.2.7/24 DHCP=ipv6 Destination=0.0.0.0/0 Gateway=192.0.2.1 Metric=512`,
    );
});

test.each([
  [
    v1("{type: dhcp4}, {type: static6, address: '2001:db8::7/64', gateway: '2001:db8::1'}"),
    "Name=ens18 Address=2001:db8::7/64 DHCP=ipv4 Destination=::/0 Gateway=2001:db8::1 Metric=512",
  ],
  [
    v1(
      "{type: static, address: 192.0.2.7/32, routes: [{network: 0.0.0.0, netmask: 0.0.0.0, gateway: 192.0.2.1, metric: 5}]}",
    ),
    "Name=ens18 Address=192.0.2.7/32 DHCP=ipv6 Destination=0.0.0.0/0 Gateway=192.0.2.1 Metric=517 GatewayOnLink=yes",
  ],
  [v1("{type: ipv6_slaac}"), "Name=ens18 DHCP=ipv6"],
  [v2("match: {name: 'en*'}, dhcp4: True"), "Name=ens18 DHCP=yes Name=ens19 DHCP=yes"],
  [v2("<<: {dhcp4: true}, mtu: 1400"), "Name=ens18 MTUBytes=1400 DHCP=yes"],
  ["version: 1\nconfig:\n    - type: nameserver\n      address:\n      - '192.0.2.53'\n", ""],
  ["network: {config: disabled}", ""],
  ["", ""],
])("renders %j", (text, expected) => {
  expect(render(text)).toBe(expected);
});

test("a machine's only interface matches any name, but not another MAC address", () => {
  expect(render(v2("dhcp4: true", "eth0"), NICS.slice(1))).toBe("Name=ens19 DHCP=yes");
  expect(render(v2(`dhcp4: true, match: {macaddress: ${MAC}}`), NICS.slice(1))).toContain("must match exactly one");
});

test.each([
  ["version: 3", "version: expected version 1 or 2"],
  ["version: 2\nethernets:\n\ta: {}", "invalid YAML on line 3"],
  ["version: *a", "aliases"],
  ["version: 2\nvlans: {a: {id: 7}}", "vlans: only physical interfaces"],
  ["version: 1\nconfig: [{type: bond}]", "config[0].type: only physical interfaces"],
  [v1("{type: static, address: 192.0.2.7, netmask: 255.0.255.0}"), "config[0].subnets[0]: expected an address with"],
  [v2("addresses: [192.0.2.7]"), "ethernets.ens18.addresses[0]: expected an IP address with its prefix length"],
  [v2('nameservers: {search: ["a\\nDHCP=no"]}'), "expected a domain name"],
  [v2("routes: [{to: default, via: 192.0.2.1, table: 7}]"), "routing tables are not supported"],
  [v2("dhcp4: true", "eth0"), `eth0 must match exactly one of the interfaces ens18 (${MAC}), ens19`],
  [v2("match: {name: 'e*'}, addresses: [192.0.2.7/24]"), "e* must match exactly one"],
  [v2("dhcp4: true}, all: {match: {name: 'e*'}, dhcp4: true"), "two entries match the interface ens18"],
])("refuses %j", (text, message) => {
  expect(render(text)).toContain(message);
});

test("no value of a field causes an exception", () => {
  const keys = fc.constantFrom("address", "addresses", "netmask", "routes", "match", "nameservers", "mtu");
  fc.assert(
    fc.property(keys, fc.json(), (key, json) => {
      for (const text of [json, v1(`{type: static, ${key}: ${json}}`), v2(`dhcp4: true, ${key}: ${json}`)])
        render(text);
    }),
  );
});
