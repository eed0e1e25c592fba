/**
 * Reads the cluster state that a backup records for a later restore. A field is absent if the Kubernetes API did not
 * respond.
 */
import type { BackupManifest } from "../../lib/archive/model.ts";
import { readChartStates } from "../../k0s/charts/query.ts";
import { readClusterNodes } from "../../k0s/nodes/drain.ts";
import { findMissingWorkloads, missingWorkloadKey } from "../../k0s/workload/missing.ts";
import { readClusterWorkloads } from "../../k0s/workload/snapshot.ts";
import type { Host } from "../../lib/core/ports.ts";

/** A kubelet renews its lease every 10 seconds. The rest of this limit allows for clock skew. */
const LEASE_STALE_AFTER_MS = 120_000;
/** This limit keeps the manifest small. A restore waits for any entries that were left out, and reports them. */
const MAX_NOT_RUNNING = 1_000;

export async function readClusterStateForBackup(
  host: Host,
): Promise<Pick<BackupManifest, "nodes" | "addons" | "notRunning">> {
  const nodes = await readClusterNodes(host);
  const charts = await readChartStates(host);
  const notRunning = await listNotRunning(host);
  return {
    ...(nodes.ok && { nodes: nodes.value.map(({ name }) => name) }),
    ...(charts.ok && { addons: [...charts.value.keys()] }),
    ...(notRunning && { notRunning }),
  };
}

async function listNotRunning(host: Host): Promise<string[] | undefined> {
  const sinceMs = host.clock.nowMs() - LEASE_STALE_AFTER_MS;
  const snapshot = await readClusterWorkloads(host);
  if (!snapshot.ok) return undefined;
  const find = (ignored: readonly string[]): readonly string[] =>
    findMissingWorkloads(snapshot.value, { sinceMs, untilMs: Infinity, ignored }).map(missingWorkloadKey);
  // If a DaemonSet is missing only its pod on a dead Node, a restore still waits for its pods on the other Nodes.
  const nodes = find([]).filter((id) => id.startsWith("Node "));
  return [...new Set([...nodes, ...find(nodes)])].slice(0, MAX_NOT_RUNNING);
}
