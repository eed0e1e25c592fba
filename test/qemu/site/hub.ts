/** A WireGuard hub whose peers are network namespaces on the same VM, each with a kernel WireGuard interface. */
import { expect } from "bun:test";
import { privateKeyFrom, publicKeyOf } from "../../../wireguard/key.ts";
import type { OneNode } from "../harness/one-node.ts";
import { seededBytes } from "../../support/seed.ts";

export const SLOW_MS = 300_000;
export const HUB = "10.9.0.1";
export const newKey = (): string => privateKeyFrom(seededBytes(32));
const HUB_KEY = newKey();

export const peerAt = (lastOctet: number) => ({ key: newKey(), address: `10.9.0.${lastOctet}` });
export type Peer = ReturnType<typeof peerAt>;

export const documentWith = (peers: readonly Peer[], hubKey = HUB_KEY): string => `role: single
node: { name: node1 }
api: { enabled: true }
wireguard:
  - name: wg0
    address: ${HUB}/24
    listenPort: 51820
    privateKey: "${hubKey}"
    peers:
${peers.map(({ key, address }) => `      - { publicKey: "${publicKeyOf(key)}", allowedIPs: [${address}/32] }\n`).join("")}`;

/**
 * Returns a script that creates a peer in a network namespace. A WireGuard interface keeps its socket in the namespace
 * where it was created, so it reaches the hub on loopback.
 */
export const lay = (namespace: string, { key, address }: Peer, hubKey = HUB_KEY): string => `set -e
  ip netns add ${namespace}; ip link add ${namespace} type wireguard
  echo ${key} | wg set ${namespace} private-key /dev/stdin \\
    peer ${publicKeyOf(hubKey)} endpoint 127.0.0.1:51820 allowed-ips ${HUB}/32
  ip link set ${namespace} netns ${namespace}
  ip -n ${namespace} address add ${address}/24 dev ${namespace}; ip -n ${namespace} link set ${namespace} up`;

export async function expectPeers(node: OneNode, peers: readonly Peer[]): Promise<void> {
  const known = await node.shell.must("wg show wg0 peers", SLOW_MS);
  expect(new Set<unknown>(known.split("\n"))).toEqual(new Set(peers.map(({ key }) => publicKeyOf(key))));
}
