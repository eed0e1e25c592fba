/** A WireGuard hub whose peers are network namespaces on the same VM, each with a kernel WireGuard interface. */
import { expect } from "bun:test";
import { wireguardPrivateKeyFromBytes, deriveWireguardPublicKey } from "../../../wireguard/key.ts";
import type { SingleVmNode } from "../harness/one-node.ts";
import { seededBytes } from "../../support/seed.ts";

export const HUB_COMMAND_TIMEOUT_MS = 300_000;
export const HUB_OVERLAY_ADDRESS = "10.9.0.1";
export const generateTestWireGuardKey = (): string => wireguardPrivateKeyFromBytes(seededBytes(32));
const HUB_KEY = generateTestWireGuardKey();

export const createHubPeer = (lastOctet: number) => ({
  key: generateTestWireGuardKey(),
  address: `10.9.0.${lastOctet}`,
});
export type HubPeer = ReturnType<typeof createHubPeer>;

export const renderHubDocument = (peers: readonly HubPeer[], hubKey = HUB_KEY): string => `role: single
node: { name: node1 }
api: { enabled: true }
wireguard:
  - name: wg0
    address: ${HUB_OVERLAY_ADDRESS}/24
    listenPort: 51820
    privateKey: "${hubKey}"
    peers:
${peers.map(({ key, address }) => `      - { publicKey: "${deriveWireguardPublicKey(key)}", allowedIPs: [${address}/32] }\n`).join("")}`;

/**
 * Returns a script that creates a peer in a network namespace. A WireGuard interface keeps its socket in the namespace
 * where it was created, so it reaches the hub on loopback.
 */
export const renderPeerNamespaceScript = (
  namespace: string,
  { key, address }: HubPeer,
  hubKey = HUB_KEY,
): string => `set -e
  ip netns add ${namespace}; ip link add ${namespace} type wireguard
  echo ${key} | wg set ${namespace} private-key /dev/stdin \\
    peer ${deriveWireguardPublicKey(hubKey)} endpoint 127.0.0.1:51820 allowed-ips ${HUB_OVERLAY_ADDRESS}/32
  ip link set ${namespace} netns ${namespace}
  ip -n ${namespace} address add ${address}/24 dev ${namespace}; ip -n ${namespace} link set ${namespace} up`;

export async function expectHubPeers(node: SingleVmNode, peers: readonly HubPeer[]): Promise<void> {
  const known = await node.shell.must("wg show wg0 peers", HUB_COMMAND_TIMEOUT_MS);
  expect(new Set<unknown>(known.split("\n"))).toEqual(new Set(peers.map(({ key }) => deriveWireguardPublicKey(key))));
}
