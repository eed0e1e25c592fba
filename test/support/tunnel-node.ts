/** A node in service, with a fake networkd, for tests that add and remove tunnels. */
import { generatedWgKeyMarkerPath, overlayPrivateKeyPath } from "../../wireguard/render.ts";
import { type ApplyTestNode, createApplyTestNode } from "./apply-test-node.ts";
import { type FakeNetwork, fakeNetwork } from "./fake-network.ts";

export const HUB_PEER = {
  publicKey: Buffer.alloc(32, 1).toString("base64"),
  endpoint: "hub.example.net:51820",
  allowedIPs: ["10.200.0.0/24"],
  persistentKeepalive: 25,
};
export const TUNNEL = { name: "hub0", address: "10.200.7.1/32", generateKey: true, peers: [HUB_PEER] };
export const TUNNEL_KEY = `${Buffer.alloc(32, 64).toString("base64")}\n`;

export const formatSiteDocument = (fields: object): string => JSON.stringify({ role: "single", ...fields });

export interface TunnelTestNode extends ApplyTestNode {
  readonly network: FakeNetwork;
}

/** The hub's name does not resolve on this node. */
export function createTunnelTestNode(fields: object): TunnelTestNode {
  const node = createApplyTestNode(formatSiteDocument(fields), undefined, { isInMemory: true });
  const { fake } = node;
  for (const root of "wireguard" in fields ? ["", "/var/lib/corium"] : []) {
    fake.put(root + overlayPrivateKeyPath(TUNNEL.name), TUNNEL_KEY, { mode: 0o640 });
    fake.put(root + generatedWgKeyMarkerPath(TUNNEL.name), "", { mode: 0o640 });
  }
  for (const unit of ["systemd-networkd", "corium-overlay@hub0"])
    fake.put(`/usr/lib/systemd/system/${unit}.service`, "");
  fake.sync();
  const network = fakeNetwork(fake);
  for (const program of ["nft", "ss"]) fake.programs.set(program, () => "");
  fake.programs.set("getent", () => ({ exitCode: 2 }));
  fake.programs.set("wg", () => [...network.devices.keys()].join(" "));
  fake.programs.set("networkctl", ({ argv }) => {
    const name = argv.at(-1) ?? "";
    if (!network.devices.has(name)) return { exitCode: 1 };
    const Addresses = network.addressesOf(name).map((cidr) => {
      const numbers = cidr.split(/[./]/).map(Number);
      return { Family: 2, Address: numbers.slice(0, 4), PrefixLength: numbers[4] };
    });
    return JSON.stringify({ Name: name, AdministrativeState: "configured", FlagsString: "up", MTU: 1420, Addresses });
  });
  return { ...node, network };
}
