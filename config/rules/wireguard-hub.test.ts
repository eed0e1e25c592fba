import { expect, test } from "bun:test";
import { parseDocument } from "../load.ts";

const peers = [0, 7].map((net) => ({
  publicKey: Buffer.alloc(32, net + 1).toString("base64"),
  allowedIPs: [`10.200.${net}.2/32`],
}));

test.each<[object, readonly string[]]>([
  [{ hub: { operators: ["10.200.0.0/24"] } }, []],
  [{ hub: { operators: ["10.200.0.0/16"] } }, ["warning wireguard[0].hub.operators"]],
  [{ hub: { operators: [] } }, ["error wireguard[0].hub.operators"]],
  [{ hub: { operators: ["laptop"] } }, ["error wireguard[0].hub.operators[0]"]],
  [{ hub: null }, ["error wireguard[0].hub"]],
  [{ hub: { operators: ["10.200.0.2"] }, nodeAddress: true }, ["error wireguard[0].hub"]],
])("validates a hub: %j", (fields, expected) => {
  const wireguard = [{ name: "hub0", address: "10.200.0.1/16", generateKey: true, peers, ...fields }];
  const { findings } = parseDocument(JSON.stringify({ role: "single", wireguard }), { nowMs: Date.UTC(2026, 0) });
  expect(findings.map(({ severity, path }) => `${severity} ${path}`)).toEqual([...expected]);
});
