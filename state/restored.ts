import type { Meta } from "./meta.ts";
import type { HandoverDone } from "./model.ts";

/** The last restore onto this node. A reset forgets it. */
export interface Restored {
  readonly datastore: "etcd" | "sqlite";
  /** When the backup was made. */
  readonly backupAtMs?: number;
  /** The names of the controllers that the backup's data knows. */
  readonly controllers: readonly string[];
  /** The other machines among them and among later ones, where their address is known, until they have joined anew. */
  readonly former: readonly { readonly name: string; readonly address: string }[];
  /** Only at a first boot, which goes on from the backup's data instead of founding a cluster. */
  readonly firstBoot?: { readonly isUnpacked: boolean; readonly handedOver?: HandoverDone };
  /** Absent from the record of an earlier release, which did not wait for the workload. */
  readonly workload?: AwaitedWorkload;
}

export interface AwaitedWorkload {
  /** When the restore began. Statuses from before this time are the backup's. */
  readonly sinceMs: number;
  /** The Nodes and workloads that were down already when the backup was made. */
  readonly notRunning: readonly string[];
  readonly state: "waiting" | "overdue" | "finished";
  /** What the last check found; see `RestoreProgress`. */
  readonly missing?: readonly string[];
  readonly hints?: readonly string[];
}

export function readRestored(meta: Pick<Meta, "get">): Restored | undefined {
  const text = meta.get("restored");
  return text === undefined ? undefined : (JSON.parse(text) as Restored);
}

export const recordRestored = (meta: Pick<Meta, "set">, restored: Restored): void =>
  meta.set("restored", JSON.stringify(restored));

/** What decides which of two controllers with one CA gives way. */
export interface Dates {
  /** Its first boot, its last restore, or the overruling of another's. */
  readonly sinceMs: number;
  /** Only once a restore onto this node can't be taken back any more. */
  readonly restore?: { readonly atMs: number; readonly backupAtMs: number };
}

/** Undefined until the node is in service. */
export function readDates(meta: Pick<Meta, "get">): Dates | undefined {
  const [inService, text] = [meta.get("in-service-at-ms"), meta.get("data-dates")];
  if (inService === undefined) return undefined;
  return text === undefined ? { sinceMs: Number(inService) } : (JSON.parse(text) as Dates);
}

/** After `recordRestored`. Whatever the clock says, a restore is later than its backup and than the data that it replaces. */
export function dateRestore(meta: Pick<Meta, "get" | "set">, nowMs: number): void {
  const { backupAtMs = 0, workload } = readRestored(meta) ?? {};
  const atMs = Math.max(nowMs, workload?.sinceMs ?? 0, backupAtMs + 1, (readDates(meta)?.sinceMs ?? 0) + 1);
  meta.set("data-dates", JSON.stringify({ sinceMs: atMs, restore: { atMs, backupAtMs } } satisfies Dates));
}

export const recordOverruling = (meta: Pick<Meta, "get" | "set">, sinceMs: number): void =>
  meta.set("data-dates", JSON.stringify({ ...readDates(meta), sinceMs } satisfies Dates));
