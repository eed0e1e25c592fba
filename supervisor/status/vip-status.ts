/** Builds the virtual IP's part of the node status. */
import type { Document } from "../../config/document.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import { isHeldHere } from "../../k0s/vip/ask.ts";
import type { VipMemory } from "../../k0s/vip/watch.ts";
import type { Host } from "../../lib/core/ports.ts";
import { virtualAddressOf } from "../../provision/machine/addresses.ts";

/** `NodeAnswer.ha`: whether it is here is looked at now, who else has it was asked at most a minute ago. */
export async function readHa(
  host: Host,
  document: Document | undefined,
  { isHeld, others, told }: VipMemory,
): Promise<NodeAnswer["ha"]> {
  const vip = virtualAddressOf(document?.ha);
  if (vip === undefined) return undefined;
  const holder = await isHeldHere(host, vip);
  // The address may just have come or gone: what is remembered is of the time before.
  const isOfNow = holder !== undefined && holder === isHeld;
  return {
    vip,
    ...(holder === undefined ? {} : { holder }),
    ...(isOfNow && others !== undefined ? { others } : {}),
    ...(isOfNow && told !== undefined ? { state: told } : {}),
  };
}
