import { expect, test } from "bun:test";
import { parseDocument } from "../load.ts";

const WORKER = "role: worker\njoin: {tokenFrom: {file: /run/token}}\n";
const findingsOf = (text: string) =>
  parseDocument(text, { nowMs: 0 }).findings.map(({ severity, path }) => `${severity} ${path}`);
const allowing = (entry: string): string => `{operators: [192.0.2.7], allow: [${entry}]}`;

test.each([
  ["", "firewall"],
  ["{operators: []}", "firewall.operators"],
  ["{operators: [office]}", "firewall.operators[0]"],
  ["{operators: [192.0.2.7/24]}", "firewall.operators[0]"],
  ["{operators: ['::ffff:192.0.2.7']}", "firewall.operators[0]"],
  ["{operators: [192.0.2.7], members: [operators]}", "firewall.members[0]"],
  [allowing("{protocol: udp}"), "firewall.allow[0].port"],
  ...["0", "65536", "1.5", "90-80", "53/udp", "'80 accept'", '"80\\n"'].map((port) => [
    allowing(`{port: ${port}}`),
    "firewall.allow[0].port",
  ]),
  [allowing("{port: 80, protocol: icmp}"), "firewall.allow[0].protocol"],
  [allowing("{port: 80, from: []}"), "firewall.allow[0].from"],
  [allowing("{port: 80, from: }"), "firewall.allow[0].from"],
  [allowing("{port: 80, from: [everyone]}"), "firewall.allow[0].from[0]"],
  [allowing("{port: 80, from: ['192.0.2.7 }']}"), "firewall.allow[0].from[0]"],
])("refuses firewall: %s", (block, path) => {
  expect(findingsOf(`role: single\nfirewall: ${block}\n`)).toEqual([`error ${path}`]);
});

test("accepts ports, ranges, groups and addresses of both families", () => {
  const entries = "{port: 65535}, {port: 1-1024, protocol: udp, from: [members, operators, '::/0', 192.0.2.7]}";
  expect(findingsOf(`role: single\nfirewall: ${allowing(entries)}`)).toEqual([]);
});

test("a joining node needs members, unless Kubernetes runs over an overlay", () => {
  const firewall = "firewall: {operators: [192.0.2.7]";
  expect(findingsOf(`${WORKER}${firewall}}`)).toEqual(["error firewall.members"]);
  expect(findingsOf(`${WORKER}${firewall}, members: [192.0.2.0/24]}`)).toEqual([]);
  const overlay = "wireguard: [{name: wg0, address: 10.9.0.2/24, nodeAddress: true, generateKey: true}]";
  expect(findingsOf(`${WORKER}${firewall}}\n${overlay}`)).toEqual([]);
});

test.each([
  ["{operators: [0.0.0.0]}", "firewall.operators[0]"],
  ["{operators: [192.0.2.7, 127.0.0.1]}", "firewall.operators[1]"],
  ["{operators: [192.0.2.7, 0.0.0.0/32]}", "firewall.operators[1]"],
  ['{operators: [192.0.2.7, "::1/128"]}', "firewall.operators[1]"],
  [allowing("{port: 30080, from: [operators]}"), "firewall.allow[0].from"],
  [allowing("{port: 29000-31000, from: [operators]}"), "firewall.allow[0].from"],
])("warns about firewall: %s, which does not do what it seems to", (block, path) => {
  expect(findingsOf(`role: single\nfirewall: ${block}\n`)).toEqual([`warning ${path}`]);
});
