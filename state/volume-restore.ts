import type { RestorePreferences } from "../api/restore-conflict.ts";
import type { FirstBootRestore } from "../api/restore.ts";
import type { VolumeDataMode, VolumeRestorePlan, VolumeRestoreScope } from "../api/volume-restore.ts";
import type { KeyValueRepository } from "./meta.ts";

/** Says that this machine's first boot restores another machine's volumes. A reset erases the record. */
export interface VolumeRestoreRecord extends Partial<VolumeRestorePlan> {
  /** Stays the same when the first boot is started again. Absent in the records of older releases. */
  readonly id?: string;
  readonly scope: VolumeRestoreScope;
  readonly mode: VolumeDataMode;
  readonly prefer?: RestorePreferences | undefined;
  readonly isFinished?: true;
  /** Present if the same first boot restores the cluster. */
  readonly backup?: Omit<FirstBootRestore, "operation">;
}

export function readVolumeRestoreRecord(meta: Pick<KeyValueRepository, "get">): VolumeRestoreRecord | undefined {
  const text = meta.get("volume-restore");
  return text === undefined ? undefined : (JSON.parse(text) as VolumeRestoreRecord);
}

export const writeVolumeRestoreRecord = (meta: Pick<KeyValueRepository, "set">, record: VolumeRestoreRecord): void =>
  meta.set("volume-restore", JSON.stringify(record));

/** Returns the names of the machines whose data this one has taken over. */
export const readPredecessorNames = (meta: Pick<KeyValueRepository, "get">): readonly string[] =>
  readVolumeRestoreRecord(meta)?.scope.nodes ?? [];
