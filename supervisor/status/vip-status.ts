/** Builds the virtual IP's part of the node status. */
import type { Document } from "../../config/document.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import { isHeldHere } from "../../k0s/vip/ask.ts";
import type { VipMemory } from "../../k0s/vip/watch.ts";
import type { Host } from "../../lib/core/ports.ts";
import { virtualAddressOf } from "../../provision/machine/addresses.ts";

/**
 * Returns `NodeAnswer.ha`. Whether this node holds the virtual IP is checked now. The list of other holders is up to a
 * minute old.
 */
export async function readHa(
  host: Host,
  document: Document | undefined,
  { isHeld, others, told }: VipMemory,
): Promise<NodeAnswer["ha"]> {
  const vip = virtualAddressOf(document?.ha);
  if (vip === undefined) return undefined;
  const holder = await isHeldHere(host, vip);
  // The address may have just moved, in which case the watch's memory is out of date.
  const isMemoryCurrent = holder !== undefined && holder === isHeld;
  return {
    vip,
    ...(holder === undefined ? {} : { holder }),
    ...(isMemoryCurrent && others !== undefined ? { others } : {}),
    ...(isMemoryCurrent && told !== undefined ? { state: told } : {}),
  };
}
