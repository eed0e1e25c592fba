/** Checks whether a node whose lease is in another subnet may have its previous address. Unknown facts count as unmet. */
import type { Document } from "../../config/document.ts";
import { probeAddressOwners } from "../../k0s/vip/probe.ts";
import type { Host } from "../../lib/core/ports.ts";
import { formatSubnet, type LeaseRecord, type Neighbour } from "./model.ts";
import { isOldSubnetRouted, probeMembers } from "./probe.ts";
import { findDocumentObjection, type LinkLease } from "./select.ts";

export interface UnmetCondition {
  readonly kind: "document" | "routed" | "taken" | "no-member" | "unknown";
  /** Completes the sentence "the node does not keep its previous address, because". */
  readonly reason: string;
}

/** `sweep` searches the new subnet for members. It runs only if all else is met and none has its old address. */
export async function findUnmetCondition(
  host: Host,
  { document, record, lease }: { readonly document: Document; readonly record: LeaseRecord; readonly lease: LinkLease },
  sweep: () => Promise<readonly Neighbour[]>,
): Promise<UnmetCondition | undefined> {
  const device = lease.link.name;
  // The document of a node that has moved describes the new subnet, while the other members still need the old one.
  const objection = record.kept === undefined ? findDocumentObjection(document, record, lease.link) : undefined;
  if (objection !== undefined) return { kind: "document", reason: objection };
  const oldAddresses = record.members.map(({ address }) => address);
  const [isRouted, owners, members] = await Promise.all([
    isOldSubnetRouted(host, record, lease),
    probeAddressOwners(host, { device, address: record.address }),
    probeMembers(host, record, device, oldAddresses),
  ]);
  if (isRouted === true)
    return { kind: "routed", reason: `${formatSubnet(record)} is reachable through the new router` };
  if (isRouted === undefined || owners === undefined) return { kind: "unknown", reason: `probing ${device} failed` };
  if (owners.length > 0)
    return { kind: "taken", reason: `another device (MAC address ${owners.join(" and ")}) has it` };
  if (record.isAlone || members.length > 0) return undefined;
  if (record.members.length === 0)
    return { kind: "no-member", reason: `it knows of no other member of its cluster on ${device}` };
  if ((await sweep()).length > 0) return undefined;
  return { kind: "no-member", reason: `no other member of its cluster responds on ${device}` };
}
