import type { VolumeRestoreItem, VolumeSnapshot } from "../volume-restore.ts";
import { formatDeletedVolume } from "./deleted-volumes.ts";

/** A cctl that restores volumes replaces this warning with their plan. */
export const VOLUMES_NOT_REQUESTED_WARNING =
  "this cctl is too old to restore the data of volumes and named directories; use the cctl of the node's release";

export const formatSnapshotId = ({ id }: Pick<VolumeSnapshot, "id">): string => id.slice(0, 8);

export type RestoreStage = "planned" | "done";

/** Describes what will happen, or has happened, to one volume. */
export function formatVolumeRestoreItem(
  { name, action, snapshot, isExcluded, comparison }: VolumeRestoreItem,
  stage: RestoreStage = "done",
): string {
  const future = stage === "planned" ? "will be " : "";
  const copy =
    snapshot === undefined
      ? "its newest copy, if it has one"
      : `the copy of ${snapshot.at} (snapshot ${formatSnapshotId(snapshot)} of ${snapshot.node})${snapshot.isEmpty === true ? ", which has no files" : ""}`;
  if (snapshot?.isDeleted === true) {
    const replaced = action === "overwrite" ? "; the data that this replaces is kept for seven days" : "";
    return `${name}: ${future}given ${formatDeletedVolume({ name: snapshot.name, deletedAt: snapshot.at })}${replaced}`;
  }
  const effect = name.startsWith("/") ? "pods find no data there" : "its pods cannot start";
  const outcomes: Readonly<Record<typeof action, string>> = {
    restore: `${future}restored from ${copy}`,
    overwrite: `${future}restored from ${copy}, ${stage === "planned" ? "REPLACING its current" : "which replaced its"} data`,
    keep: "kept as it is, because its data is already on the machine",
    "no-copy": `NO COPY was found, so ${effect}`,
    empty: `${future}created WITHOUT DATA${isExcluded === true ? ", because it is excluded from backups" : ""}`,
    skip: `not restored, so ${effect}`,
  };
  const comparisons: Readonly<Record<NonNullable<typeof comparison>, string>> = {
    continues: `kept as it is, because the data on the machine continues ${copy}`,
    same: `kept as it is, because the data on the machine matches ${copy}`,
    restored: `already restored from ${copy}`,
    conflict: "UNDECIDED, because its sources disagree",
    chosen: `kept as it is${snapshot === undefined ? "" : `, INSTEAD OF ${copy}`}`,
    pending:
      action === "restore"
        ? `the node compares its disk, once that is mounted, with ${copy}; a disk without data gets that copy`
        : `${outcomes[action]}, unless the node finds its data once the disk is mounted`,
  };
  return `${name}: ${comparison === undefined ? outcomes[action] : comparisons[comparison]}`;
}
