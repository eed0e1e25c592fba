/**
 * Builds the Network tab: a node's interfaces, virtual IP and overlays. The node knows its peers only by key and MAC
 * address, so their names are added here.
 */
import { describeAddresses, describeCarrier, formatList } from "../../../api/messages/network.ts";
import type { NetworkAnswer } from "../../../api/network.ts";
import type { NodeAnswer } from "../../../api/wire.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { Result } from "../../../lib/core/result.ts";
import { formatSize } from "../../../lib/core/size.ts";
import { isWireguardPeerIdle } from "../../output/status.ts";
import type { StyledLine, PageSection } from "../model.ts";
import { uiStyledLine } from "./lines.ts";
import type { CachedNodeStatus } from "./snapshot.ts";
import { selectStatusRows, tableSection } from "./sections.ts";

export function buildInterfaceSections(network: Result<NetworkAnswer, AppError>): readonly PageSection[] {
  if (!network.ok) return [{ title: "Interfaces", note: uiStyledLine(network.error.message, "bad") }];
  const { interfaces, checks = [] } = network.value;
  return [
    tableSection(
      "Interfaces",
      ["interface", "link", "MAC address", "addresses", "gateway", "DNS servers"],
      interfaces.map((link) => [
        uiStyledLine(link.name, "strong"),
        uiStyledLine(describeCarrier(link)),
        uiStyledLine(link.mac, "code"),
        uiStyledLine(describeAddresses(link)),
        uiStyledLine(formatList(link.gateways)),
        uiStyledLine(formatList(link.dnsServers)),
      ]),
    ),
    tableSection(
      "Checks",
      ["check", "result", "details"],
      checks.map(({ name, result, message }) => [
        uiStyledLine(name, "strong"),
        uiStyledLine(result, result === "failed" ? "bad" : undefined),
        uiStyledLine(message),
      ]),
    ),
  ];
}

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
