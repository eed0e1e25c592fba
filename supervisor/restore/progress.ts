/**
 * Reports the progress of the last restore after its data was put in place. A restore is finished when the workloads
 * are running.
 */
import type { RestoreProgress } from "../../api/restore.ts";
import type { Meta } from "../../state/meta.ts";
import { type AwaitedWorkload, readDates, readRestored } from "../../state/restored.ts";

/** After this time a restore reports the Nodes and workloads that are still missing. */
export const WORKLOAD_TIMEOUT_MS = 10 * 60_000;

/** Returns undefined unless a restore has passed the point where it could be rolled back. */
export function readAwaited(meta: Pick<Meta, "get">): (AwaitedWorkload & { readonly dueMs: number }) | undefined {
  const workload = readRestored(meta)?.workload;
  const atMs = workload === undefined ? undefined : readDates(meta)?.restore?.atMs;
  if (workload === undefined || atMs === undefined || atMs < workload.sinceMs) return undefined;
  return { ...workload, dueMs: atMs + WORKLOAD_TIMEOUT_MS };
}

export function readProgress(meta: Pick<Meta, "get">): RestoreProgress {
  const awaited = readAwaited(meta);
  return { state: awaited?.state ?? "none", missing: awaited?.missing ?? [], hints: awaited?.hints ?? [] };
}

/** Returns suggested commands for each worker whose kubelet has not reported to the restored controller. */
export function formatWorkerHints(
  controller: string,
  workers: readonly { readonly name: string; readonly address: string | undefined }[],
): readonly string[] {
  return workers.flatMap(({ name, address = name }) => [
    `switch ${name} on, or if it is on: cctl restart ${address} k0sworker`,
    `if ${name} knows the cluster only by a former controller's address, join it again: cctl join-token ${controller} --role worker --output-file join-token, then cctl reset ${address}, then cctl enroll ${address} --config ${name}.yaml --secret join-token=join-token`,
    `if ${name} is gone for good: kubectl delete node ${name}`,
  ]);
}
