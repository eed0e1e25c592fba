/**
 * Builds the Network tab: a node's virtual IP and overlays. The node knows its peers only by key and MAC address, so
 * their names are added here.
 */
import type { NodeAnswer } from "../../../api/wire.ts";
import { formatSize } from "../../../disks/describe.ts";
import { isQuiet } from "../../output/status.ts";
import type { Line, Section } from "../model.ts";
import { line } from "./lines.ts";
import type { Seen } from "./look.ts";
import { statusFacts, table } from "./sections.ts";

export function networkSections(node: NodeAnswer, all: readonly Seen[]): readonly Section[] {
  const namesWhere = (matches: (other: NodeAnswer) => boolean): string =>
    all
      .filter(({ look }) => look?.status.ok === true && matches(look.status.value))
      .map(({ name }) => name)
      .join(" and ");
  const ownerOf = (key: string): string =>
    namesWhere(({ overlay }) => overlay.some(({ publicKey }) => publicKey === key));
  const size = (bytes: number | undefined): Line => line(bytes === undefined ? undefined : formatSize(bytes));
  const overlays = node.overlay.flatMap(({ name, up, addresses, listenPort, publicKey, peers }): Section[] => [
    {
      title: `Overlay ${name}`,
      facts: [
        ["link", [up ? line("up") : line("down", "bad")]],
        ["addresses", [line(addresses.join(", "))]],
        ["port", [line(listenPort?.toString())]],
        ["key", [line(publicKey, "code")]],
      ],
    },
    table(
      `Peers of ${name}`,
      ["node", "key", "state", "endpoint", "handshake", "received", "sent"],
      peers.map(({ state, cause, ...peer }) => [
        line(ownerOf(peer.publicKey) || undefined, "strong"),
        line(peer.publicKey, "code"),
        cause === undefined ? line(state) : line(`${state}: ${cause}`, isQuiet(state) ? undefined : "bad"),
        line(peer.endpoint),
        line(peer.lastHandshake ?? "none yet"),
        size(peer.receivedBytes),
        size(peer.sentBytes),
      ]),
    ),
  ]);
  const vipFacts = statusFacts(node, (label) => label === "address");
  const holder = namesWhere(
    ({ ha, cluster }) => ha?.holder === true && ha.vip === node.ha?.vip && cluster === node.cluster,
  );
  const holderFacts = holder === "" ? [] : [["holder", [line(holder, "strong")]] as const];
  return [
    vipFacts.length > 0
      ? { title: "Shared address", facts: [...vipFacts, ...holderFacts] }
      : table("Shared address", [], []),
    ...(overlays.length > 0 ? overlays : [table("Overlay", [], [])]),
  ];
}
