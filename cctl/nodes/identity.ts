/** Checks that the nodes that respond are the machines, and the one cluster, that a command means. */
import type { NodeAnswer } from "../../api/wire.ts";
import { isInAnyRange } from "../../config/values/ip.ts";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { shortenClusterId } from "../output/cluster-label.ts";
import type { StoredClusterRecord } from "../store/cluster-record.ts";
import type { ListedMachine } from "../store/cluster-select.ts";
import type { PinnedNode } from "../store/pins.ts";
import { type TunnelStatus, findReportedTunnel } from "./tunnel.ts";

/** The default of `cluster.name`. */
const DEFAULT_CLUSTER_NAME = "corium";

export type IdentityStatus = Pick<NodeAnswer, "role" | "cluster" | "clusterID" | "macAddresses"> & TunnelStatus;

export interface RespondingMachine {
  readonly machine: ListedMachine;
  readonly pin: PinnedNode;
  readonly status: IdentityStatus;
}

export interface ExpectedCluster {
  readonly name: string;
  readonly hubNetwork: string | undefined;
  /** The store's records of other clusters that have the same name. */
  readonly otherRecords: readonly StoredClusterRecord[];
}

/** Checks that all nodes that report a cluster ID report the same one. */
export function checkSameClusterId(
  nodes: readonly { readonly label: string; readonly node: Pick<NodeAnswer, "clusterID"> }[],
): Result<void, AppError> {
  const [first, ...rest] = nodes.filter(({ node }) => node.clusterID !== undefined);
  const other = rest.find(({ node }) => node.clusterID !== first?.node.clusterID);
  if (other === undefined) return ok(undefined);
  return fail("other-cluster", `${other.label} is not a member of the same cluster as ${first?.label}`, {
    hint: "run the command once for each cluster; `cctl status` shows each node's cluster ID",
  });
}

export const formatCorrectEntryHint = ({ address }: ListedMachine): string =>
  `correct the machine's entry in the cluster file${address === undefined ? ", or give it an address there" : ""}`;

/** Returns an error for each machine that has another MAC address or cluster than its cluster file says. */
export function findWrongMachines<T extends RespondingMachine>(
  expected: ExpectedCluster,
  machines: readonly T[],
): ReadonlyMap<T, AppError> {
  const checked = machines.map((one) => ({
    one,
    mismatch:
      findOtherSite(one, findReportedTunnel(one.status)?.host, expected) ??
      findMacMismatch(one) ??
      findClusterNameMismatch(one, expected.name),
    otherRecord: findOtherRecord(one, expected),
  }));
  const trusted = checked.flatMap(({ one, mismatch, otherRecord }) =>
    mismatch === undefined && otherRecord === undefined && one.status.clusterID !== undefined ? one : [],
  );
  const reference = trusted.find(({ status }) => status.role !== "worker") ?? trusted[0];
  return new Map(
    checked.flatMap(({ one, mismatch, otherRecord }) => {
      const error = mismatch ?? findOtherCluster(one, reference, otherRecord);
      return error === undefined ? [] : [[one, error] as const];
    }),
  );
}

const formatLabel = ({ machine, pin }: RespondingMachine): string => `${machine.name} (${pin.address})`;

/** Returns an error if the machine's tunnel address shows that it stands at another site than the file's. */
export function findOtherSite(
  { pin }: RespondingMachine,
  hubAddress: string | undefined,
  { hubNetwork }: ExpectedCluster,
): AppError | undefined {
  if (hubNetwork === undefined || hubAddress === undefined || isInAnyRange([hubNetwork], hubAddress)) return undefined;
  return appError(
    "other-cluster",
    `the machine at ${pin.address} belongs to another site: its tunnel address ${hubAddress} is not in ${hubNetwork}`,
    {
      hint: "use that site's file, or check your connection to the hub; to change hub.network, first apply the file without hub",
    },
  );
}

function findMacMismatch({ machine, pin, status }: RespondingMachine): AppError | undefined {
  const macs = status.macAddresses;
  if (machine.mac === undefined || macs.includes(machine.mac)) return undefined;
  return appError(
    "other-machine",
    `the machine at ${pin.address} has no network interface with the MAC address ${machine.mac}; it has ${macs.join(", ") || "none"}`,
    { hint: formatCorrectEntryHint(machine) },
  );
}

function findClusterNameMismatch(one: RespondingMachine, name: string): AppError | undefined {
  const { cluster = name, role } = one.status;
  // A worker that was built by hand may not name its cluster.
  if (cluster === name || (role === "worker" && cluster === DEFAULT_CLUSTER_NAME)) return undefined;
  const message = `${formatLabel(one)} belongs to cluster ${cluster}, but the file is for cluster ${name}`;
  return appError("other-cluster", message, { hint: formatCorrectEntryHint(one.machine) });
}

const findOtherRecord = ({ pin }: RespondingMachine, { otherRecords }: ExpectedCluster) =>
  otherRecords.find(({ record }) =>
    Object.values(record.machines).some((entry) => entry.fingerprint === pin.fingerprint && entry.wasInService),
  );

/** The nodes' own cluster IDs decide. Without two to compare, the fingerprints in the store's records do. */
function findOtherCluster(
  one: RespondingMachine,
  reference: RespondingMachine | undefined,
  otherRecord: StoredClusterRecord | undefined,
): AppError | undefined {
  const hint = formatCorrectEntryHint(one.machine);
  const [id, expectedId] = [one.status.clusterID, reference?.status.clusterID];
  if (reference !== undefined && id !== undefined && expectedId !== undefined) {
    const message = `${formatLabel(one)} and ${formatLabel(reference)} belong to different clusters, with the IDs ${shortenClusterId(id)} and ${shortenClusterId(expectedId)}`;
    return id === expectedId ? undefined : appError("other-cluster", message, { hint });
  }
  if (otherRecord === undefined) return undefined;
  return appError("other-cluster", `${formatLabel(one)} belongs to another cluster of the same name`, {
    hint: `${hint}; if ${otherRecord.path} describes this same cluster, delete that file`,
  });
}
