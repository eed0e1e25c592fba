/**
 * Returns the reason why a bootstrapped node refuses a change of ha.unicastPeers, or undefined if it accepts the
 * change.
 */
import type { Document } from "../config/document.ts";
import type { RecordedNodeIps } from "../lib/core/addresses.ts";
import { isSameIpAddress } from "../config/ip.ts";
import { isSameJson } from "../lib/core/canonical-json.ts";

export function checkUnicastPeersChange(
  running: Document,
  { ha: { unicastPeers } }: Document,
  { unicastSourceIp: ownAddress }: RecordedNodeIps,
): string | undefined {
  if (unicastPeers.length === 0 || isSameJson(running.ha.unicastPeers.toSorted(), unicastPeers.toSorted()))
    return undefined;
  if (ownAddress === undefined) {
    return "ha.unicastPeers: cannot switch to unicast, because this node was bootstrapped with multicast and has no recorded source address; keep multicast, which needs no entry for a new controller";
  }
  return unicastPeers.some((peer) => isSameIpAddress(peer, ownAddress))
    ? `ha.unicastPeers: '${ownAddress}' is this node's own address; list only the other controllers`
    : undefined;
}
