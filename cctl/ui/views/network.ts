/**
 * Builds the Network tab: a node's virtual IP and overlays. The node knows its peers only by key and MAC address, so
 * their names are added here.
 */
import type { NodeAnswer } from "../../../api/wire.ts";
import { formatSize } from "../../../disks/describe.ts";
import { isWireguardPeerIdle } from "../../output/status.ts";
import type { StyledLine, PageSection } from "../model.ts";
import { styledLine } from "./lines.ts";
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
    styledLine(bytes === undefined ? undefined : formatSize(bytes));
  const overlays = node.overlay.flatMap(({ name, up, addresses, listenPort, publicKey, peers }): PageSection[] => [
    {
      title: `Overlay ${name}`,
      facts: [
        ["link", [up ? styledLine("up") : styledLine("down", "bad")]],
        ["addresses", [styledLine(addresses.join(", "))]],
        ["port", [styledLine(listenPort?.toString())]],
        ["key", [styledLine(publicKey, "code")]],
      ],
    },
    tableSection(
      `Peers of ${name}`,
      ["node", "key", "state", "endpoint", "handshake", "received", "sent"],
      peers.map(({ state, cause, ...peer }) => [
        styledLine(ownerOf(peer.publicKey) || undefined, "strong"),
        styledLine(peer.publicKey, "code"),
        cause === undefined
          ? styledLine(state)
          : styledLine(`${state}: ${cause}`, isWireguardPeerIdle(state) ? undefined : "bad"),
        styledLine(peer.endpoint),
        styledLine(peer.lastHandshake ?? "none yet"),
        size(peer.receivedBytes),
        size(peer.sentBytes),
      ]),
    ),
  ]);
  const vipFacts = selectStatusRows(node, (label) => label === "virtual IP");
  const holder = namesWhere(
    ({ ha, cluster }) => ha?.holder === true && ha.vip === node.ha?.vip && cluster === node.cluster,
  );
  const holderFacts = holder === "" ? [] : [["holder", [styledLine(holder, "strong")]] as const];
  return [
    vipFacts.length > 0
      ? { title: "Virtual IP", facts: [...vipFacts, ...holderFacts] }
      : tableSection("Virtual IP", [], []),
    ...(overlays.length > 0 ? overlays : [tableSection("Overlay", [], [])]),
  ];
}
