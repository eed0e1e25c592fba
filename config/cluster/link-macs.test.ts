import { expect, test } from "bun:test";
import { parseClusterFile } from "./load.ts";

const [ONE, TWO] = ["52:54:00:00:00:0a", "52:54:00:00:00:0b"];
const bond = (mac: string): string =>
  `{links: [{name: b, bond: {members: [eno1]}, dhcp4: true, macAddress: "${mac}"}]}`;

test.each([
  ["each machine's own MAC address", "{}", bond(ONE), bond(TWO), []],
  ["one MAC address for all", bond(ONE), "{}", "{}", ["conflict all.links[0].macAddress"]],
  ["a copied entry", "{}", bond(ONE), bond(ONE.toUpperCase()), ["conflict machines[1].document.links[0].macAddress"]],
  ["another machine's mac", "{}", bond(TWO), "{}", ["conflict machines[0].document.links[0].macAddress"]],
])("checks a bond with %s", (_, all, first, second, expected) => {
  const text = `all: ${all}
machines:
  - {name: c1, role: controller, address: 192.0.2.11, document: ${first}}
  - {name: w1, role: worker, mac: "${TWO}", document: ${second}}`;
  expect(parseClusterFile(text, { nowMs: 0 }).findings.map(({ code, path }) => `${code} ${path}`)).toEqual(expected);
});
