/** Finds the other members of the cluster on the node's link, while the cluster works. */
import { getValueAtPath } from "../../config/path.ts";
import { readNodeLocalLbBackends } from "../../k0s/balancer.ts";
import { readLocalEtcdMembers } from "../../k0s/cluster/etcd-peers.ts";
import { hostOfPeerUrl } from "../../k0s/cluster/members.ts";
import { parseNodeInternalIps } from "../../k0s/membership/parse.ts";
import { requestAsKubelet } from "../../k0s/membership/query.ts";
import { callNodesApi } from "../../k0s/nodes/api.ts";
import { isNodeReady } from "../../k0s/nodes/parse.ts";
import { ADMIN_KUBECONFIG_PATH } from "../../k0s/paths.ts";
import type { Document } from "../../config/document.ts";
import { canHaveMultipleControllers } from "../../diff/cluster-content.ts";
import type { Host } from "../../lib/core/ports.ts";
import { readWireguardInterfaces } from "../../wireguard/probe-peers.ts";
import { isInSubnet, type LeaseRecord, type Neighbour } from "./model.ts";
import { probeNeighbours } from "./probe.ts";
import { readKubeletServer } from "./release.ts";
import { type LinkLease, withoutPort } from "./select.ts";

const TIMEOUT_MS = 5_000;
/** A WireGuard session that carries traffic has a handshake every two minutes. */
const RECENT_HANDSHAKE_MS = 300_000;
const MAX_MEMBERS = 64;

export interface ClusterView {
  /** The addresses at which other members respond now. */
  readonly addresses: readonly string[];
  readonly isAlone: boolean;
}

/** Returns undefined if the cluster does not respond. */
export async function readClusterView(
  host: Host,
  document: Document,
  hostname: string,
): Promise<ClusterView | undefined> {
  if (document.role === "single") return { addresses: [], isAlone: true };
  const view = await (document.role === "worker" ? readWorkerView(host) : readControllerView(host, document, hostname));
  return view && { ...view, addresses: [...view.addresses, ...(await listMeshEndpoints(host, document))] };
}

/** A kubelet may not list the other Nodes, so a worker knows only controllers. */
async function readWorkerView(host: Host): Promise<ClusterView | undefined> {
  if ((await requestAsKubelet(host, "/version", TIMEOUT_MS))?.ok !== true) return undefined;
  const server = await readKubeletServer(host);
  const backends = (await readNodeLocalLbBackends(host)).map(withoutPort);
  return {
    addresses: [...(server.ok && server.value !== undefined ? [server.value] : []), ...backends],
    isAlone: false,
  };
}

async function readControllerView(host: Host, document: Document, hostname: string): Promise<ClusterView | undefined> {
  const listed = await callNodesApi(host, ADMIN_KUBECONFIG_PATH, "", undefined, TIMEOUT_MS);
  const items = listed.ok ? getValueAtPath(listed.value, ["items"]) : undefined;
  if (!Array.isArray(items)) return undefined;
  const others = items.filter((item) => getValueAtPath(item, ["metadata", "name"]) !== hostname.toLowerCase());
  const members = canHaveMultipleControllers(document) ? await readLocalEtcdMembers(host) : [];
  return {
    addresses: [
      // The address of a Node that is down may have been leased to another device.
      ...others.filter(isNodeReady).flatMap((item) => parseNodeInternalIps(JSON.stringify(item))),
      ...(members ?? []).map(({ url }) => hostOfPeerUrl(url)),
    ],
    isAlone: others.length === 0 && members !== undefined && members.length <= 1,
  };
}

/** The kernel knows the endpoint of every peer that has connected, even if the document does not. */
async function listMeshEndpoints(host: Host, { wireguard }: Document): Promise<readonly string[]> {
  const mesh = wireguard.find(({ nodeAddress }) => nodeAddress);
  if (mesh === undefined) return [];
  const peers = (await readWireguardInterfaces(host)).find(({ name }) => name === mesh.name)?.peers ?? [];
  return peers.flatMap(({ endpoint, latestHandshake = 0 }) =>
    endpoint !== undefined && host.clock.nowMs() - latestHandshake * 1_000 < RECENT_HANDSHAKE_MS
      ? withoutPort(endpoint)
      : [],
  );
}

/** Lists the addresses of the view that other machines have in the lease's subnet. */
export const listAddressesOnLink = ({ addresses }: ClusterView, lease: LinkLease): readonly string[] =>
  [...new Set(addresses)].filter(
    (address) => isInSubnet(lease, address) && !lease.link.addresses.some((own) => own.address === address),
  );

/**
 * Builds the record of a lease. The members in `known` stay in it, because a machine that is off now may be the first to
 * return.
 */
export async function buildLeaseRecord(
  host: Host,
  lease: LinkLease,
  view: ClusterView | undefined,
  known: Pick<LeaseRecord, "members" | "isAlone"> = { members: [], isAlone: false },
): Promise<LeaseRecord> {
  const { link, address, prefix, gateway } = lease;
  const isAlone = view?.isAlone ?? known.isAlone;
  const wanted = view === undefined ? [] : listAddressesOnLink(view, lease).slice(0, MAX_MEMBERS);
  const probed = wanted.length === 0 || gateway === undefined ? wanted : [...wanted, gateway];
  const found = await probeNeighbours(host, link.name, probed);
  // A router that responds for other addresses is not a member.
  const router = found.find((each) => each.address === gateway)?.mac;
  const members = new Map<string, Neighbour>();
  for (const member of [...found.filter(({ mac }) => mac !== router), ...(isAlone ? [] : known.members)])
    if (!members.has(member.mac) && members.size < MAX_MEMBERS) members.set(member.mac, member);
  const sorted = [...members.values()].toSorted((a, b) => a.mac.localeCompare(b.mac));
  return { link: link.name, mac: link.mac, address, prefix, gateway, members: sorted, isAlone };
}
