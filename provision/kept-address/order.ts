/**
 * Decides where the kept address stands among the addresses of its link. Without a recorded address, k0s and the kubelet
 * take the first one.
 */
import type { NodePaths } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import { listGlobalAddresses, type NetworkLink } from "../machine/facts.ts";
import { readNetwork } from "../network/read.ts";
import { isInSubnet, type LeaseRecord } from "./model.ts";
import { readLeaseRecord } from "./record.ts";
import { readKubeletServer } from "./release.ts";
import { type AddressedNode, findRecordedLink, hasAddress } from "./select.ts";

/**
 * How long k0s waits for the daemon's search for cluster members, which covers about 100 addresses in this time. After
 * that, k0s starts with the DHCP address, and is restarted if a member is found later.
 */
const DECISION_WAIT = { timeoutMs: 45_000, intervalMs: 1_000 };

/** Returns where the address has to go, or undefined if its position is right or does not matter. */
export async function findWantedPosition(
  host: Host,
  { document, recorded }: AddressedNode,
  record: LeaseRecord,
  link: NetworkLink,
): Promise<"first" | "last" | undefined> {
  if (recorded.nodeIp !== undefined) return undefined;
  const server = await readKubeletServer(host);
  if (!server.ok) return undefined;
  // A worker has moved once it connects to the new subnet. A controller records an address when it moves.
  const isUsedByK0s = document.role === "worker" ? isInSubnet(record, server.value ?? "") : document.role !== "single";
  const isFirst = listGlobalAddresses(link, 4)[0]?.address === record.address;
  return isFirst === isUsedByK0s ? undefined : isUsedByK0s ? "first" : "last";
}

/** Delays the start of k0s while the daemon finds out whether the node keeps its previous address. */
export async function waitForKeptAddress(host: Host, paths: NodePaths, node: AddressedNode): Promise<void> {
  await pollUntil(host.clock, DECISION_WAIT, async () => {
    const record = await readLeaseRecord(host, paths);
    if (!record.ok || record.value === undefined) return true;
    const network = await readNetwork(host);
    const link = network.ok ? findRecordedLink(node.document, record.value, network.value) : undefined;
    if (link === undefined) return true;
    if (!hasAddress({ links: [link] }, record.value.address)) return false;
    return record.value.kept === undefined || (await findWantedPosition(host, node, record.value, link)) === undefined;
  });
}
