import type { FirstBootRestore, RehearsalPlan, RehearsalStatus } from "../api/restore.ts";
import type { Document } from "../config/document.ts";
import type { KeyValueRepository } from "./meta.ts";
import type { CompletedCniHandover } from "./model.ts";
import type { InheritedSettings } from "../config/inherited.ts";

/** The record of the last restore onto this node. A reset erases it. */
export interface RestoreRecord {
  readonly datastore: "etcd" | "sqlite";
  readonly encryptedSecrets?: boolean;
  /** When the restored backup was made. */
  readonly backupAtMs?: number;
  /** The ID of the backup's cluster. Absent in records from older releases. */
  readonly clusterId?: string;
  /** The names of the controllers that appear in the backup's data. A rehearsal also lists the workers. */
  readonly controllers: readonly string[];
  /**
   * The other controllers, from the backup or from after it, that have not rejoined yet. Only those with a known
   * address are listed.
   */
  readonly former: readonly { readonly name: string; readonly address: string }[];
  /** Present only for a restore at first boot, which continues from the backup's data instead of creating a cluster. */
  readonly firstBoot?: {
    readonly isUnpacked: boolean;
    readonly handedOver?: CompletedCniHandover;
    readonly inherited?: InheritedSettings;
  };
  /** Absent in records from older releases, which did not wait for workloads. */
  readonly workload?: PostRestoreWorkloadStatus;
  readonly rehearsal?: RehearsalRecord;
}

export interface RehearsalRecord {
  readonly of: RehearsalStatus;
  readonly plan: RehearsalPlan;
  /** The first boot accepts no other document. */
  readonly documentSha256: string;
  /** The nftables rules that isolate the node. */
  readonly rules: string;
  /** The original's `backup` block. It is not in the node's document, so that nothing can write to its destination. */
  readonly copies?: NonNullable<Document["backup"]>;
  /** Lets cctl continue the rehearsal. */
  readonly request?: Omit<FirstBootRestore, "operation">;
}

export interface PostRestoreWorkloadStatus {
  /** When the restore began. Any Kubernetes status older than this comes from the backup. */
  readonly sinceMs: number;
  /** The Nodes and workloads that were already down when the backup was made. */
  readonly notRunning: readonly string[];
  /** True if the backup was made without quorum, so that the other controllers and their volumes are lost. */
  readonly isRecovery?: true;
  readonly state: "waiting" | "overdue" | "finished";
  /** The result of the last check. See `RestoreProgress`. */
  readonly missing?: readonly string[];
  readonly hints?: readonly string[];
  readonly stranded?: readonly string[];
  readonly alreadyDown?: readonly string[];
  readonly durationSeconds?: number;
}

export function readRestoreRecord(meta: Pick<KeyValueRepository, "get">): RestoreRecord | undefined {
  const text = meta.get("restored");
  return text === undefined ? undefined : (JSON.parse(text) as RestoreRecord);
}

export const readRehearsalRecord = (meta: Pick<KeyValueRepository, "get">): RehearsalRecord | undefined =>
  readRestoreRecord(meta)?.rehearsal;

export const writeRestoreRecord = (meta: Pick<KeyValueRepository, "set">, restored: RestoreRecord): void =>
  meta.set("restored", JSON.stringify(restored));

/** The timestamps that decide which of two controllers with the same cluster CA has stale data and must be fenced. */
export interface ClusterDataTimestamps {
  /** The time of the controller's first boot, last restore or last unfencing. */
  readonly sinceMs: number;
  /** Present only once a restore onto this node can no longer be rolled back. */
  readonly restore?: { readonly atMs: number; readonly backupAtMs: number };
  /** The time of the restore that unfencing overruled. Older releases did not record it. */
  readonly overruledAtMs?: number;
}

/** Returns the timestamps of this node's cluster data, or undefined until the node is in service. */
export function readClusterDataTimestamps(meta: Pick<KeyValueRepository, "get">): ClusterDataTimestamps | undefined {
  const [inService, text] = [meta.get("in-service-at-ms"), meta.get("data-dates")];
  if (inService === undefined) return undefined;
  return text === undefined ? { sinceMs: Number(inService) } : (JSON.parse(text) as ClusterDataTimestamps);
}

export interface DataGeneration {
  /**
   * The time of the last restore of this controller's cluster, or just after the one that it overruled, so that all
   * unfenced controllers agree. It is 0 if the controller knows of neither.
   */
  readonly generation: number;
  /** The data is stale if another controller has a later generation than this. */
  readonly dataSinceMs: number;
}

export function readDataGeneration(meta: Pick<KeyValueRepository, "get">): DataGeneration {
  const { sinceMs = 0, overruledAtMs } = readClusterDataTimestamps(meta) ?? {};
  const generation = Math.floor(overruledAtMs === undefined ? (readLastRestoreTimeMs(meta) ?? 0) : overruledAtMs + 1);
  return { generation, dataSinceMs: Math.max(sinceMs, generation) };
}

/**
 * Records the time of a restore; call it after `writeRestoreRecord`. Regardless of the clock, the time is later than
 * both the backup and the data that it replaces.
 */
export function recordRestoreTime(meta: Pick<KeyValueRepository, "get" | "set">, nowMs: number): void {
  const { backupAtMs = 0, workload } = readRestoreRecord(meta) ?? {};
  const atMs = Math.max(
    nowMs,
    workload?.sinceMs ?? 0,
    backupAtMs + 1,
    (readClusterDataTimestamps(meta)?.sinceMs ?? 0) + 1,
  );
  meta.set(
    "data-dates",
    JSON.stringify({ sinceMs: atMs, restore: { atMs, backupAtMs } } satisfies ClusterDataTimestamps),
  );
}

/** Returns the time of the last restore in the history of this node's cluster. It identifies that restore. */
export function readLastRestoreTimeMs(meta: Pick<KeyValueRepository, "get">): number | undefined {
  const text = meta.get("data-dates");
  const own = text === undefined ? undefined : (JSON.parse(text) as ClusterDataTimestamps).restore?.atMs;
  const inherited = meta.get("joined-after-restore");
  return own ?? (inherited === undefined ? undefined : Number(inherited));
}

/** Records the time of an unfencing. Regardless of the clock, it is not before the restore that it overrules. */
export function recordUnfenceTime(
  meta: Pick<KeyValueRepository, "get" | "set">,
  nowMs: number,
  overruledAtMs: number,
): void {
  const dates = { ...readClusterDataTimestamps(meta), sinceMs: Math.max(nowMs, overruledAtMs), overruledAtMs };
  meta.set("data-dates", JSON.stringify(dates satisfies ClusterDataTimestamps));
}
