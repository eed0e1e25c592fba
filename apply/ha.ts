/** What a node in service refuses of new peers of the shared address. Pure. */
import type { Document } from "../config/document.ts";
import type { RecordedAddresses } from "../lib/core/addresses.ts";
import { isSameAddress } from "../provision/machine/addresses.ts";
import { isSame } from "./canonical.ts";

export function objectionToPeers(
  running: Document,
  { ha: { unicastPeers } }: Document,
  { unicastSourceIp: own }: RecordedAddresses,
): string | undefined {
  if (unicastPeers.length === 0 || isSame(running.ha.unicastPeers.toSorted(), unicastPeers.toSorted()))
    return undefined;
  if (own === undefined) {
    return "ha.unicastPeers: this node entered service with multicast, and has recorded no address to send from; it stays with multicast, where a new controller needs no entry";
  }
  return unicastPeers.some((peer) => isSameAddress(peer, own))
    ? `ha.unicastPeers: '${own}' is the address of this node itself; name the other controllers only`
    : undefined;
}
