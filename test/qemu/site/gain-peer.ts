/** A hub gains peers. */
import type { Growth } from "../harness/cut-growth.ts";
import { documentWith, expectPeers, HUB, lay, type Peer, peerAt, SLOW_MS } from "./hub.ts";

/** Has been there from the first boot on, and carries the workload. */
const OLD = peerAt(2);
const NEW = Array.from({ length: 11 }, (_, at) => peerAt(10 + at));
const upTo = (number: number): readonly Peer[] => [OLD, ...NEW.slice(0, number + 1)];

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
