/** Pure functions that decide which lease a node depends on, and what still needs its subnet. */
import type { Document } from "../../config/document.ts";
import { getVirtualIp } from "../../k0s/addresses.ts";
import type { RecordedNodeIps } from "../../lib/core/addresses.ts";
import { type AddressWithPrefix, isInSubnet } from "./model.ts";

/** A node in service, with the addresses that it was bootstrapped with or moved to. */
export interface AddressedNode {
  readonly document: Document;
  readonly recorded: RecordedNodeIps;
}

/** Returns the host of an IPv4 address or a name that may have a port. */
export const withoutPort = (endpoint: string): string => endpoint.replace(/:\d+$/, "");

/** Names the recorded addresses and the settings of the document that are in the subnet. */
export function listSettingsInSubnet({ document, recorded }: AddressedNode, old: AddressWithPrefix): readonly string[] {
  const { cluster, ha, wireguard } = document;
  const endpoints = wireguard.flatMap(({ peers }) => peers.map(({ endpoint }) => endpoint));
  const settings: Readonly<Record<string, readonly (string | undefined)[]>> = {
    "the node's address": Object.values(recorded),
    "the virtual IP": [getVirtualIp(ha)],
    "cluster.endpoint": [cluster.endpoint],
    "the VRRP peer": ha.enabled ? ha.unicastPeers : [],
    "the overlay endpoint": endpoints,
  };
  return Object.entries(settings).flatMap(([name, values]) =>
    [...new Set(values)].flatMap((value) =>
      value !== undefined && isInSubnet(old, withoutPort(value)) ? `${name} ${value}` : [],
    ),
  );
}
