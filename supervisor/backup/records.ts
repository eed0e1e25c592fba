/** Records the last success and the last failure of scheduled backups. */
import type { BackupStanding } from "../../api/backup.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { State } from "../../state/open.ts";

export interface BackupRecord extends Pick<BackupStanding, "good"> {
  /** The most recent run, if it failed. */
  readonly failed?: { readonly at: string; readonly reason: string };
}

type MetaStore = Pick<State, "meta">;

export const readRecord = ({ meta }: MetaStore): BackupRecord => parseJson(meta.get("backups") ?? "{}") ?? {};

export const recordGood = ({ meta }: MetaStore, good: NonNullable<BackupRecord["good"]>): void =>
  meta.set("backups", JSON.stringify({ good }));

export const recordFailed = (state: MetaStore, atMs: number, reason: string): void =>
  state.meta.set("backups", JSON.stringify({ ...readRecord(state), failed: { at: new Date(atMs), reason } }));
