/** Records the last success and the last failure of scheduled backups. */
import type { BackupStanding } from "../../api/backup.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { NodeStateStore } from "../../state/open.ts";

export interface ScheduledBackupRecord extends Pick<BackupStanding, "good"> {
  /** The most recent run, if it failed. */
  readonly failed?: { readonly at: string; readonly reason: string };
}

type MetaStore = Pick<NodeStateStore, "meta">;

export const readScheduledBackupRecord = ({ meta }: MetaStore): ScheduledBackupRecord =>
  parseJson(meta.get("backups") ?? "{}") ?? {};

export const recordBackupSuccess = ({ meta }: MetaStore, good: NonNullable<ScheduledBackupRecord["good"]>): void =>
  meta.set("backups", JSON.stringify({ good }));

export const recordBackupFailure = (state: MetaStore, atMs: number, reason: string): void =>
  state.meta.set(
    "backups",
    JSON.stringify({ ...readScheduledBackupRecord(state), failed: { at: new Date(atMs), reason } }),
  );
