/** What a backup records about the running cluster for a later restore. A field is absent where Kubernetes did not answer. */
import type { Manifest } from "../../lib/archive/model.ts";
import { readCharts } from "../../k0s/charts/ask.ts";
import { findMissing, recordOf } from "../../k0s/workload/missing.ts";
import { readClusterSnapshot } from "../../k0s/workload/snapshot.ts";
import type { Host } from "../../lib/core/ports.ts";

/** A kubelet renews its lease every 10 seconds; the rest allows for clocks that differ. */
const SILENT_MS = 120_000;
/** Keeps the manifest small. A restore waits for what does not fit, and reports it. */
const MAX_NOT_RUNNING = 1_000;

export async function readClusterFacts(host: Host): Promise<Pick<Manifest, "addons" | "notRunning">> {
  const charts = await readCharts(host);
  const notRunning = await listNotRunning(host);
  return { ...(charts.ok && { addons: [...charts.value.keys()] }), ...(notRunning && { notRunning }) };
}

async function listNotRunning(host: Host): Promise<string[] | undefined> {
  const sinceMs = host.clock.nowMs() - SILENT_MS;
  const snapshot = await readClusterSnapshot(host);
  if (!snapshot.ok) return undefined;
  const find = (ignored: readonly string[]): readonly string[] =>
    findMissing(snapshot.value, { sinceMs, untilMs: Infinity, ignored }).map(recordOf);
  // A DaemonSet that lacks only the pod of a dead Node is still waited for on the other Nodes.
  const nodes = find([]).filter((id) => id.startsWith("Node "));
  return [...new Set([...nodes, ...find(nodes)])].slice(0, MAX_NOT_RUNNING);
}
