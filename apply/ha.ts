/**
 * Returns the reason why a bootstrapped node refuses a change of ha.unicastPeers, or undefined if it accepts the
 * change.
 */
import type { Document } from "../config/document.ts";
import type { RecordedAddresses } from "../lib/core/addresses.ts";
import { isSameAddress } from "../provision/machine/addresses.ts";
import { isSameJson } from "./canonical.ts";

export function checkUnicastPeersChange(
  running: Document,
  { ha: { unicastPeers } }: Document,
  { unicastSourceIp: ownAddress }: RecordedAddresses,
): string | undefined {
  if (unicastPeers.length === 0 || isSameJson(running.ha.unicastPeers.toSorted(), unicastPeers.toSorted()))
    return undefined;
  if (ownAddress === undefined) {
    return "ha.unicastPeers: this node entered service with multicast, and has recorded no address to send from; it stays with multicast, where a new controller needs no entry";
  }
  return unicastPeers.some((peer) => isSameAddress(peer, ownAddress))
    ? `ha.unicastPeers: '${ownAddress}' is the address of this node itself; name the other controllers only`
    : undefined;
}
