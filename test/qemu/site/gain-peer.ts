/** A growth scenario in which a WireGuard hub gains peers. */
import { GROWTH_POWER_LOSSES, type GrowthScenario } from "../harness/power-loss-growth.ts";
import {
  renderHubDocument,
  expectHubPeers,
  HUB_OVERLAY_ADDRESS,
  renderPeerNamespaceScript,
  type HubPeer,
  createHubPeer,
  HUB_COMMAND_TIMEOUT_MS,
} from "./hub.ts";

/** This peer exists from the first boot and carries the ping traffic. */
const FIRST_PEER = createHubPeer(2);
const ADDED_PEERS = Array.from({ length: GROWTH_POWER_LOSSES.length + 1 }, (_, at) => createHubPeer(10 + at));
const upTo = (number: number): readonly HubPeer[] => [FIRST_PEER, ...ADDED_PEERS.slice(0, number + 1)];

/** The scenario for `runGrowthWithPowerLosses`: each step applies and confirms one more peer. */
export const GROWTH: GrowthScenario = {
  name: "peer",
  kind: "apply",
  document: renderHubDocument([FIRST_PEER]),
  layWorkload: (node) =>
    node.shell
      .must(renderPeerNamespaceScript("pod", FIRST_PEER), HUB_COMMAND_TIMEOUT_MS)
      .then(() => HUB_OVERLAY_ADDRESS),
  prepare: async (node, number) => async () => {
    const file = node.file("hub.yaml", renderHubDocument(upTo(number)));
    await node.operator.must(
      ["apply", "node1", "--file", file, "--yes", "--confirm-within", "1h"],
      HUB_COMMAND_TIMEOUT_MS,
    );
    await node.operator.must(["confirm", "node1"], HUB_COMMAND_TIMEOUT_MS);
  },
  async expectGained(node, number) {
    await expectHubPeers(node, upTo(number));
    const pingScript = `${renderPeerNamespaceScript("newest", ADDED_PEERS[number] ?? FIRST_PEER)}\nip netns exec newest ping -c 1 -w 60 ${HUB_OVERLAY_ADDRESS}; ip netns delete newest`;
    await node.shell.must(pingScript, HUB_COMMAND_TIMEOUT_MS);
  },
  async validate(node, number, { phase }) {
    const isGained = phase === "succeeded";
    await expectHubPeers(node, upTo(isGained ? number : number - 1));
    return isGained;
  },
};
