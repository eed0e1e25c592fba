/**
 * Reports the progress of the last restore after its data was put in place. A restore is finished when the workloads
 * are running and a write has succeeded.
 */
import { formatClusterFileRemovalHint } from "../../config/cluster/removal-hint.ts";
import { formatNameList } from "../../lib/core/name-list.ts";
import type { RestoreProgress } from "../../api/restore.ts";
import type { KeyValueRepository } from "../../state/meta.ts";
import { type PostRestoreWorkloadStatus, readClusterDataTimestamps, readRestoreRecord } from "../../state/restored.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { readVolumeRestoreRecord } from "../../state/volume-restore.ts";

/** After this time a restore reports the Nodes and workloads that are still missing. */
export const RESTORE_WORKLOAD_TIMEOUT_MS = 10 * 60_000;

/** Returns undefined unless a restore has passed the point where it could be rolled back. */
export function readPostRestoreWorkloadStatus(
  meta: Pick<KeyValueRepository, "get">,
): (PostRestoreWorkloadStatus & { readonly dueMs: number }) | undefined {
  const workload = readRestoreRecord(meta)?.workload;
  const atMs = workload === undefined ? undefined : readClusterDataTimestamps(meta)?.restore?.atMs;
  if (workload === undefined || atMs === undefined || atMs < workload.sinceMs) return undefined;
  return { ...workload, dueMs: atMs + RESTORE_WORKLOAD_TIMEOUT_MS };
}

export function readRestoreProgress(meta: Pick<KeyValueRepository, "get">): RestoreProgress {
  const awaited = readPostRestoreWorkloadStatus(meta);
  const { state = "none", missing = [], hints = [], stranded = [], alreadyDown = [], durationSeconds } = awaited ?? {};
  return {
    state,
    missing,
    hints,
    ...(stranded.length > 0 && { stranded }),
    ...(alreadyDown.length > 0 && { alreadyDown }),
    ...(durationSeconds !== undefined && { durationSeconds }),
  };
}

/** Returns the restore that set this machine up, unless another one has followed it. */
export function readFirstBootRestore({ meta, operations }: NodeStateStore): Pick<RestoreProgress, "firstBoot"> {
  const [restored, running] = [readRestoreRecord(meta), operations.running()];
  const backup = restored?.rehearsal?.request ?? readVolumeRestoreRecord(meta)?.backup;
  if (backup === undefined || restored?.firstBoot === undefined) return {};
  return { firstBoot: { ...backup, ...(running?.kind === "bootstrap" && { operation: running.id }) } };
}

/** Returns suggested commands for each worker whose kubelet has not reported to the restored controller. */
export function formatMissingWorkerHints(
  workers: readonly { readonly name: string; readonly address: string | undefined }[],
): readonly string[] {
  return workers.flatMap(({ name, address = "WORKER" }) => [
    `power on ${name}, or if it is already on: cctl restart ${address} k0sworker`,
    `if ${name} reaches the cluster only through an old controller's address, rejoin it: cctl join-token NODE --role worker --output-file join-token, then cctl reset ${address}, then cctl enroll ${address} --config ${name}.yaml --secret join-token=join-token`,
    `if ${name} is permanently gone: kubectl delete node ${name}; ${formatClusterFileRemovalHint(name)}`,
  ]);
}

/** A rehearsal gets the newest copy of each volume, so an older backup file alone does not help against damaged data. */
export const formatOlderCopyHints = (workloads: readonly string[]): readonly string[] =>
  workloads.length === 0
    ? []
    : [
        `already down when the backup was made: ${formatNameList(workloads, 5)}; rehearse an older backup (cctl backup list ORIGINAL), or if a volume's data is damaged, restore an older copy on the original (cctl volume restore ORIGINAL CLAIM --snapshot ID) and back it up again`,
      ];
