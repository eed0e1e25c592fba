/** Orders a machine's uplinks by how well they suit the node. The order never depends on which link came up first. */
import type { Document } from "../../config/document.ts";
import { DEFAULT_DHCP_METRIC } from "../../config/schema/links.ts";
import { getLinkId } from "../../render/network.ts";
import { findDefaultRoute, listUplinks, type NetworkLink, type NetworkState } from "./facts.ts";

const LAST = Number.MAX_SAFE_INTEGER;

/**
 * The best link has a default route that was configured to beat those from DHCP. After it come the preferred link, links
 * with a default route, the document's required links, and the others by name.
 */
export function rankUplinks(document: Pick<Document, "links">, network: NetworkState): readonly NetworkLink[] {
  const required = (document.links ?? []).filter(({ optional }) => !optional).map(getLinkId);
  const keysOf = ({ name, mac, permanentMac = mac }: NetworkLink): readonly number[] => {
    const route = findDefaultRoute(network.routes.filter(({ device }) => device === name));
    const position = required.findIndex((id) => id === name || id === permanentMac);
    return [
      // A router can lower the metric of its own IPv6 route, so that says nothing about the operator's intent.
      route?.family === 4 ? Math.min(route.metric, DEFAULT_DHCP_METRIC) : DEFAULT_DHCP_METRIC,
      name === network.preferredLink ? 0 : 1,
      route?.family ?? LAST,
      route?.metric ?? LAST,
      position === -1 ? LAST : position,
    ];
  };
  return listUplinks(document, network)
    .map((link) => ({ link, keys: keysOf(link) }))
    .toSorted((a, b) => {
      const difference = a.keys.map((key, at) => key - (b.keys[at] ?? 0)).find((each) => each !== 0);
      return difference ?? a.link.name.localeCompare(b.link.name, "en", { numeric: true });
    })
    .map(({ link }) => link);
}
