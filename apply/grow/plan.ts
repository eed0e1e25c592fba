/**
 * Pure planning of a cluster's growth: its only controller gets a shared endpoint, usually a virtual IP, and each worker
 * switches to that endpoint. Further controllers can then join.
 */
import type { FieldChange } from "../../api/wire.ts";
import type { Document } from "../../config/document.ts";
import type { RecordedNodeIps } from "../../lib/core/addresses.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { FileEdit } from "../file-edit.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { deriveNodeAddresses, findOwnAddressOnLink, findVrrpLink } from "../../provision/machine/addresses.ts";
import type { NetworkState } from "../../provision/machine/facts.ts";
import { getVirtualIp } from "../../k0s/addresses.ts";
import { isSameHost } from "../../diff/growth.ts";

export interface ClusterGrowth {
  /** The host name or IP address at which the cluster is reached afterward. */
  readonly endpoint: string;
  /** The host that a worker has connected to so far. */
  readonly previousServer?: string;
  /** The addresses to record in the baseline. */
  readonly addresses: RecordedNodeIps;
  /** The name or MAC address of the interface that holds the virtual IP if the document names none. */
  readonly vrrpInterface?: string | undefined;
  /** The files that are edited in place, because they are not rendered from the document. */
  readonly edits: readonly FileEdit[];
}

export const GROWTH_REFUSED_CODE = "cannot-grow";

export const refuseGrowth = (message: string, hint: string): Result<never, AppError> =>
  fail(GROWTH_REFUSED_CODE, message, { hint });

/** Checks that the API server's certificate stays valid for the endpoint that the workers use until their turn. */
export function checkOldEndpointIsKept(
  { cluster: { endpoint: old } }: Document,
  { cluster: { endpoint, subjectAltNames } }: Document,
  { links }: NetworkState,
): Result<void, AppError> {
  // k0s puts all addresses of the machine into the certificate.
  const own = links.flatMap(({ addresses }) => addresses.map(({ address }) => address));
  if (old === undefined || [endpoint, ...subjectAltNames, ...own].some((name) => isSameHost(name, old)))
    return ok(undefined);
  return refuseGrowth(
    `the API server's certificate would no longer be valid for ${old}, which workers and kubeconfigs still use`,
    `add ${old} to cluster.subjectAltNames; you can remove it after the cluster has grown`,
  );
}

/**
 * Chooses the addresses that the controller records. An address that k0s has chosen so far is pinned to the one that
 * etcd knows, because k0s could otherwise choose the virtual IP.
 */
export function chooseControllerAddresses(
  proposal: Document,
  known: { readonly recorded: RecordedNodeIps; readonly etcdAddress: string },
  network: NetworkState,
): RecordedNodeIps {
  const vip = getVirtualIp(proposal.ha);
  if (vip === undefined) return known.recorded;
  const { unicastSourceIp: _, ...pinned } =
    known.recorded.nodeIp === undefined ? deriveNodeAddresses(proposal, network, known.etcdAddress) : known.recorded;
  const link = proposal.ha.unicastPeers.length === 0 ? undefined : findVrrpLink(proposal, network);
  const unicastSourceIp = link && findOwnAddressOnLink(link, vip);
  return unicastSourceIp === undefined ? pinned : { ...pinned, unicastSourceIp };
}

/** Represents a worker's switch as a change of `endpoint`, because its document need not name the endpoint. */
export const growthToFieldChanges = ({
  endpoint,
  previousServer,
}: Pick<ClusterGrowth, "endpoint" | "previousServer">): readonly FieldChange[] =>
  previousServer === undefined
    ? []
    : [
        {
          path: "endpoint",
          class: "safe",
          ...(isSameHost(previousServer, endpoint) ? {} : { old: previousServer }),
          new: endpoint,
        },
      ];

export function describeGrowth({ role, ha }: Document, { endpoint }: ClusterGrowth): readonly string[] {
  if (role === "worker") return [`this worker connects to the cluster at ${endpoint}`];
  if (!ha.enabled) return [`${endpoint} must already forward the ports 6443, 8132 and 9443 to this controller`];
  return [
    `this controller takes the virtual IP ${getVirtualIp(ha)}, and further controllers can join`,
    "every node that runs pods starts a load balancer for the controllers, and needs its Envoy image",
    "Services on a worker are not updated until that worker has switched to the new endpoint",
  ];
}
