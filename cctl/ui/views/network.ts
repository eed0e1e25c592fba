/**
 * Builds the Network tab: a node's virtual IP and overlays. The node knows its peers only by key and MAC address, so
 * their names are added here.
 */
import type { NodeAnswer } from "../../../api/wire.ts";
import { formatSize } from "../../../lib/core/size.ts";
import { isWireguardPeerIdle } from "../../output/status.ts";
import type { StyledLine, PageSection } from "../model.ts";
import { uiStyledLine } from "./lines.ts";
import type { CachedNodeStatus } from "./snapshot.ts";
import { selectStatusRows, tableSection } from "./sections.ts";

export function buildNetworkTabSections(node: NodeAnswer, all: readonly CachedNodeStatus[]): readonly PageSection[] {
  const namesWhere = (matches: (other: NodeAnswer) => boolean): string =>
    all
      .filter(({ lastPoll }) => lastPoll?.status.ok === true && matches(lastPoll.status.value))
      .map(({ name }) => name)
      .join(" and ");
  const ownerOf = (key: string): string =>
    namesWhere(({ overlay }) => overlay.some(({ publicKey }) => publicKey === key));
  const size = (bytes: number | undefined): StyledLine =>
    uiStyledLine(bytes === undefined ? undefined : formatSize(bytes));
  const overlays = node.overlay.flatMap(({ name, up, addresses, listenPort, publicKey, peers }): PageSection[] => [
    {
      title: `Overlay ${name}`,
      facts: [
        ["link", [up ? uiStyledLine("up") : uiStyledLine("down", "bad")]],
        ["addresses", [uiStyledLine(addresses.join(", "))]],
        ["port", [uiStyledLine(listenPort?.toString())]],
        ["key", [uiStyledLine(publicKey, "code")]],
      ],
    },
    tableSection(
      `Peers of ${name}`,
      ["node", "key", "state", "endpoint", "handshake", "received", "sent"],
      peers.map(({ state, cause, ...peer }) => [
        uiStyledLine(ownerOf(peer.publicKey) || undefined, "strong"),
        uiStyledLine(peer.publicKey, "code"),
        cause === undefined
          ? uiStyledLine(state)
          : uiStyledLine(`${state}: ${cause}`, isWireguardPeerIdle(state) ? undefined : "bad"),
        uiStyledLine(peer.endpoint),
        uiStyledLine(peer.lastHandshake ?? "none yet"),
        size(peer.receivedBytes),
        size(peer.sentBytes),
      ]),
    ),
  ]);
  const vipFacts = selectStatusRows(node, (label) => label === "virtual IP");
  const holder = namesWhere(
    ({ ha, cluster, clusterID }) =>
      ha?.holder === true &&
      ha.vip === node.ha?.vip &&
      (clusterID && node.clusterID ? clusterID === node.clusterID : cluster === node.cluster),
  );
  const holderFacts = holder === "" ? [] : [["holder", [uiStyledLine(holder, "strong")]] as const];
  return [
    vipFacts.length > 0
      ? { title: "Virtual IP", facts: [...vipFacts, ...holderFacts] }
      : tableSection("Virtual IP", [], []),
    ...(overlays.length > 0 ? overlays : [tableSection("Overlay", [], [])]),
  ];
}
