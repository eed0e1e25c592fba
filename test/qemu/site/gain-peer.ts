/** A hub gains peers. They are network namespaces on the hub's own machine, each with a WireGuard interface of the kernel. */
import { expect } from "bun:test";
import { randomBytes } from "node:crypto";
import { privateKeyFrom, publicKeyOf } from "../../../wireguard/key.ts";
import type { Growth } from "../harness/cut-growth.ts";
import type { OneNode } from "../harness/one-node.ts";

const SLOW_MS = 300_000;
const HUB = "10.9.0.1";
const newKey = (): string => privateKeyFrom(randomBytes(32));
const HUB_KEY = newKey();

const peerAt = (last: number) => ({ key: newKey(), address: `10.9.0.${last}` });
type Peer = ReturnType<typeof peerAt>;
/** Has been there from the first boot on, and carries the workload. */
const OLD = peerAt(2);
const NEW = Array.from({ length: 11 }, (_, at) => peerAt(10 + at));
const upTo = (number: number): readonly Peer[] => [OLD, ...NEW.slice(0, number + 1)];

const documentWith = (peers: readonly Peer[]): string => `role: single
node: { name: node1 }
api: { enabled: true }
wireguard:
  - name: wg0
    address: ${HUB}/24
    listenPort: 51820
    privateKey: "${HUB_KEY}"
    peers:
${peers.map(({ key, address }) => `      - { publicKey: "${publicKeyOf(key)}", allowedIPs: [${address}/32] }\n`).join("")}`;

/** An interface keeps its socket in the namespace where it was made, so it finds the hub on the loopback. */
const lay = (namespace: string, { key, address }: Peer): string => `set -e
  ip netns add ${namespace}; ip link add ${namespace} type wireguard
  echo ${key} | wg set ${namespace} private-key /dev/stdin \\
    peer ${publicKeyOf(HUB_KEY)} endpoint 127.0.0.1:51820 allowed-ips ${HUB}/32
  ip link set ${namespace} netns ${namespace}
  ip -n ${namespace} address add ${address}/24 dev ${namespace}; ip -n ${namespace} link set ${namespace} up`;

async function expectPeers(node: OneNode, peers: readonly Peer[]): Promise<void> {
  const known = await node.shell.must("wg show wg0 peers", SLOW_MS);
  expect(new Set<unknown>(known.split("\n"))).toEqual(new Set(peers.map(({ key }) => publicKeyOf(key))));
}

export const GROWTH: Growth = {
  name: "peer",
  kind: "apply",
  document: documentWith([OLD]),
  layWorkload: (node) => node.shell.must(lay("pod", OLD), SLOW_MS).then(() => HUB),
  prepare: async (node, number) => async () => {
    const file = node.file("hub.yaml", documentWith(upTo(number)));
    await node.operator.must(["apply", "node1", "--file", file, "--yes", "--confirm-within", "1h"], SLOW_MS);
    await node.operator.must(["confirm", "node1"], SLOW_MS);
  },
  async expectGained(node, number) {
    await expectPeers(node, upTo(number));
    const calls = `${lay("newest", NEW[number] ?? OLD)}\nip netns exec newest ping -c 1 -w 60 ${HUB}; ip netns delete newest`;
    await node.shell.must(calls, SLOW_MS);
  },
  async judge(node, number, { phase }) {
    const isGained = phase === "succeeded";
    await expectPeers(node, upTo(isGained ? number : number - 1));
    return isGained;
  },
};
