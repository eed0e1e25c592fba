/**
 * Reads the cluster state that a backup records for a later restore. A field is absent if the Kubernetes API did not
 * respond.
 */
import type { BackupManifest } from "../../lib/archive/model.ts";
import { readChartStates } from "../../k0s/charts/query.ts";
import { readClusterNodes } from "../../k0s/nodes/drain.ts";
import { type ClusterWorkloadState, findMissingWorkloads, missingWorkloadKey } from "../../k0s/workload/missing.ts";
import { readClusterWorkloads } from "../../k0s/workload/snapshot.ts";
import type { Host } from "../../lib/core/ports.ts";

/** A kubelet renews its lease every 10 seconds. The rest of this limit allows for clock skew. */
const LEASE_STALE_AFTER_MS = 120_000;
/** This limit keeps the manifest small. A restore waits for any entries that were left out, and reports them. */
const MAX_NOT_RUNNING = 1_000;

export async function readClusterStateForBackup(
  host: Host,
): Promise<Pick<BackupManifest, "nodes" | "nodeAddresses" | "addons" | "notRunning">> {
  const nodes = await readClusterNodes(host);
  const charts = await readChartStates(host);
  const sinceMs = host.clock.nowMs() - LEASE_STALE_AFTER_MS;
  const workloads = await readClusterWorkloads(host);
  return {
    ...(nodes.ok && { nodes: nodes.value.map(({ name }) => name) }),
    ...(charts.ok && { addons: [...charts.value.keys()] }),
    ...(workloads.ok && {
      nodeAddresses: workloads.value.nodes.flatMap(({ address }) => address ?? []),
      notRunning: listNotRunning(workloads.value, sinceMs),
    }),
  };
}

function listNotRunning(workloads: ClusterWorkloadState, sinceMs: number): string[] {
  const find = (ignored: readonly string[]): readonly string[] =>
    findMissingWorkloads(workloads, { sinceMs, untilMs: Infinity, ignored }).map(missingWorkloadKey);
  // If a DaemonSet is missing only its pod on a dead Node, a restore still waits for its pods on the other Nodes.
  const nodes = find([]).filter((id) => id.startsWith("Node "));
  return [...new Set([...nodes, ...find(nodes)])].slice(0, MAX_NOT_RUNNING);
}
