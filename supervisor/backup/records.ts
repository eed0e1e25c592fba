/** What became of the schedule's backups. */
import type { BackupStanding } from "../../api/backup.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { State } from "../../state/open.ts";

export interface BackupRecord extends Pick<BackupStanding, "good"> {
  /** The last run, unless it was good. */
  readonly failed?: { readonly at: string; readonly reason: string };
}

type Kept = Pick<State, "meta">;

export const readRecord = ({ meta }: Kept): BackupRecord => parseJson(meta.get("backups") ?? "{}") ?? {};

export const recordGood = ({ meta }: Kept, good: NonNullable<BackupRecord["good"]>): void =>
  meta.set("backups", JSON.stringify({ good }));

export const recordFailed = (state: Kept, atMs: number, reason: string): void =>
  state.meta.set("backups", JSON.stringify({ ...readRecord(state), failed: { at: new Date(atMs), reason } }));
