/** A growth scenario in which a WireGuard hub gains peers. */
import type { Growth } from "../harness/cut-growth.ts";
import { documentWith, expectPeers, HUB, lay, type Peer, peerAt, SLOW_MS } from "./hub.ts";

/** This peer exists from the first boot and carries the ping traffic. */
const FIRST_PEER = peerAt(2);
const ADDED_PEERS = Array.from({ length: 11 }, (_, at) => peerAt(10 + at));
const upTo = (number: number): readonly Peer[] => [FIRST_PEER, ...ADDED_PEERS.slice(0, number + 1)];

/** The scenario for `runGrowthWithPowerLosses`: each step applies and confirms one more peer. */
export const GROWTH: Growth = {
  name: "peer",
  kind: "apply",
  document: documentWith([FIRST_PEER]),
  layWorkload: (node) => node.shell.must(lay("pod", FIRST_PEER), SLOW_MS).then(() => HUB),
  prepare: async (node, number) => async () => {
    const file = node.file("hub.yaml", documentWith(upTo(number)));
    await node.operator.must(["apply", "node1", "--file", file, "--yes", "--confirm-within", "1h"], SLOW_MS);
    await node.operator.must(["confirm", "node1"], SLOW_MS);
  },
  async expectGained(node, number) {
    await expectPeers(node, upTo(number));
    const pingScript = `${lay("newest", ADDED_PEERS[number] ?? FIRST_PEER)}\nip netns exec newest ping -c 1 -w 60 ${HUB}; ip netns delete newest`;
    await node.shell.must(pingScript, SLOW_MS);
  },
  async judge(node, number, { phase }) {
    const isGained = phase === "succeeded";
    await expectPeers(node, upTo(isGained ? number : number - 1));
    return isGained;
  },
};
