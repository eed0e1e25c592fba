/** Builds the virtual IP's part of the node status. */
import type { Document } from "../../config/document.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import { isAddressAssignedHere } from "../../k0s/vip/probe.ts";
import type { VipWatchState } from "../../k0s/vip/watch.ts";
import type { Host } from "../../lib/core/ports.ts";
import { getVirtualIp } from "../../k0s/addresses.ts";

/**
 * Returns `NodeAnswer.ha`. Whether this node holds the virtual IP is checked now. The list of other holders is up to a
 * minute old.
 */
export async function readVipStatus(
  host: Host,
  document: Document | undefined,
  { isHeld, others, told }: VipWatchState,
): Promise<NodeAnswer["ha"]> {
  const vip = getVirtualIp(document?.ha);
  if (vip === undefined) return undefined;
  const holder = await isAddressAssignedHere(host, vip);
  // The address may have just moved, in which case the watch's memory is out of date.
  const isMemoryCurrent = holder !== undefined && holder === isHeld;
  return {
    vip,
    ...(holder === undefined ? {} : { holder }),
    ...(isMemoryCurrent && others !== undefined ? { others } : {}),
    ...(isMemoryCurrent && told !== undefined ? { state: told } : {}),
  };
}
