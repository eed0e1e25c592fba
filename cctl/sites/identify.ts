/** Finds the site of each known node: from its status, or else from what the store remembers. */
import { basename } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { NodeAnswer } from "../../api/wire.ts";
import { formatRehearsalName } from "../../lib/archive/cluster-id.ts";
import { type AppError, formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import type { CctlContext } from "../cli/context.ts";
import type { NodeStatusResult } from "../nodes/query-nodes.ts";
import { escapeControlChars } from "../output/printable.ts";
import { readIntactClusterRecords } from "../store/cluster-record.ts";
import { listRecordsOfNode } from "../store/managed-nodes.ts";
import { type PinnedNode, listCurrentPinnedNodes } from "../store/pins.ts";
import {
  type SeenCluster,
  type SeenClustersByFingerprint,
  parseSeenCluster,
  readSeenClusters,
  writeSeenClusters,
} from "../store/seen-clusters.ts";
import type { CctlStore } from "../store/store.ts";
import type { NodeMembership, Site } from "./model.ts";
import { assignSites } from "./select.ts";

type StatusesByFingerprint = ReadonlyMap<string, NodeAnswer>;

export const indexStatuses = (results: readonly NodeStatusResult[]): StatusesByFingerprint =>
  new Map(
    results.flatMap(({ pinned, status }) => (pinned && status.ok ? [[pinned.fingerprint, status.value.node]] : [])),
  );

/** Returns the site of each node by address, and remembers it for when the node is down. */
export async function identifyAndRememberSites(
  context: CctlContext,
  statuses: StatusesByFingerprint,
): Promise<ReadonlyMap<string, Site>> {
  const before = await readSeenClusters(context.store);
  const memberships = await readMemberships(context, before, statuses);
  const after = toSeenClusters(memberships);
  if (memberships.length > 0 && !isDeepStrictEqual(after, before))
    await writeSeenClusters(context.files, context.store, after);
  return assignSites(memberships);
}

/** Gives another store the names of the sites. It does not get the cluster records, which hold secrets. */
export async function copySiteNames(context: CctlContext, to: CctlStore): Promise<void> {
  const memberships = await readMemberships(context, await readSeenClusters(context.store), new Map());
  const copies = memberships.map((each) => ({ ...each, ...(each.recordName && { isRecordElsewhere: true as const }) }));
  if (copies.length > 0) await writeSeenClusters(context.files, to, toSeenClusters(copies));
}

const toSeenClusters = (memberships: readonly NodeMembership[]): SeenClustersByFingerprint =>
  Object.fromEntries(memberships.map(({ pin, ...seen }) => [pin.fingerprint, seen]));

async function readMemberships(
  context: CctlContext,
  seen: SeenClustersByFingerprint,
  statuses: StatusesByFingerprint,
): Promise<readonly NodeMembership[]> {
  const warn = (error: AppError): readonly never[] => {
    const reason = escapeControlChars(formatErrorOnOneLine(error));
    context.io.err(`cctl: warning: the names of clusters may be missing: ${reason}\n`);
    return [];
  };
  const [pins, read] = [await context.store.nodes(), await readIntactClusterRecords(context, undefined)];
  for (const { error } of read.damaged) warn(error);
  return listCurrentPinnedNodes(pins.ok ? pins.value : warn(pins.error)).flatMap(
    (pin) => findMembership(pin, statuses.get(pin.fingerprint), seen[pin.fingerprint], read) ?? [],
  );
}

function findMembership(
  pin: PinnedNode,
  status: NodeAnswer | undefined,
  seen: SeenCluster | undefined,
  { records, damaged }: Awaited<ReturnType<typeof readIntactClusterRecords>>,
): NodeMembership | undefined {
  // A rehearsal has the names of its original, but is a cluster of its own.
  if (status?.rehearsal) return { pin, cluster: formatRehearsalName(status.rehearsal.cluster), role: "single" };
  const stored = records.find((each) => listRecordsOfNode([each], pin).length > 0);
  const isSeenRecord = ({ path }: { readonly path: string }): boolean => path.endsWith(`/${seen?.recordName}.json`);
  // A record name from another store counts only until this store gives that name to a record of its own.
  const isRecordElsewhere = !stored && seen?.isRecordElsewhere === true && !records.some(isSeenRecord);
  const seenName = isRecordElsewhere || damaged.some(isSeenRecord) ? seen?.recordName : undefined;
  const recordName = stored ? basename(stored.path, ".json") : seenName;
  const reported = parseSeenCluster(status) ?? parseSeenCluster(seen);
  const cluster = reported?.cluster ?? recordName?.replace(/@\d+$/, "");
  // A node omits its cluster's ID while it cannot read its data disk.
  const clusterID = reported?.clusterID ?? seen?.clusterID ?? stored?.record.clusterId;
  if (cluster === undefined) return undefined;
  return {
    ...reported,
    pin,
    cluster,
    ...(clusterID && { clusterID }),
    ...(recordName && { recordName }),
    ...(isRecordElsewhere && { isRecordElsewhere }),
  };
}
