/** Decides what a new machine does with one directory, from its disk, its newest copy and the document. This file is pure. */
import { formatSnapshotId } from "../../api/messages/volume-restore.ts";
import {
  type ConflictSide,
  type RestoreConflict,
  type RestorePreferences,
  resolveConflict,
} from "../../api/restore-conflict.ts";
import type { VolumeRestoreItem, VolumeSnapshot } from "../../api/volume-restore.ts";
import { formatSize } from "../../lib/core/size.ts";
import { isOfCluster } from "../volume-backup/model.ts";
import type { DataOrigin } from "../volume-backup/origin.ts";
import type { RestoreTarget } from "./select.ts";

/** Identifies the restore across the attempts of one first boot. */
export interface RestoreIdentity {
  readonly id?: string | undefined;
  readonly isRehearsal?: boolean;
}

export interface DataOnDisk {
  readonly state: "data";
  readonly origin: DataOrigin | undefined;
  /** True if a filesystem is mounted at or below the directory, which therefore cannot be replaced in one step. */
  readonly hasMount: boolean;
  /** Present if the data is proven not to be older than the copy. */
  readonly proof?: "restored" | "continues" | "same" | undefined;
  /** Absent if the files were not listed. */
  readonly summary?: { readonly sizeBytes: number; readonly changedAt: string } | undefined;
}

/** `empty`: the directory exists, but has only subdirectories. */
export type DiskState = { readonly state: "unmounted" | "missing" | "empty" } | DataOnDisk;

export interface Evidence {
  readonly target: RestoreTarget;
  readonly clusterId: string | undefined;
  readonly disk: DiskState;
  /** The copy that a blank machine would get. */
  readonly copy: VolumeSnapshot | undefined;
  /** Present if several copies may be the right one. `copy` is then the chosen one, if there is a choice. */
  readonly rivals?: RestoreConflict | undefined;
  /** Present if the document excludes the claim. It is `confirmed` if the backups since the copy have left it out. */
  readonly exclusion: "confirmed" | "unconfirmed" | undefined;
  readonly prefer: RestorePreferences | undefined;
}

export interface Decision {
  readonly item: VolumeRestoreItem;
  readonly conflict?: RestoreConflict;
  readonly warning?: string;
}

export const isOwnWork = (origin: DataOrigin | undefined, { id, isRehearsal }: RestoreIdentity = {}): boolean =>
  id !== undefined && origin?.restoreId === id && (origin.by === "rehearsal") === (isRehearsal === true);

/** What a rehearsal's pods have written never counts as a continuation. */
export function continuesCopy(origin: DataOrigin | undefined, copy: VolumeSnapshot): boolean {
  if (origin?.by === "restore") return origin.snapshot === copy.id;
  return (
    origin?.by === "backup" && origin.repository === copy.repository && (origin.sequence ?? 0) >= (copy.sequence ?? 0)
  );
}

export const isForeign = (origin: DataOrigin | undefined, clusterId: string | undefined): boolean =>
  origin !== undefined && (origin.by === "rehearsal" || !isOfCluster(origin, clusterId));

/** Only a choice that names the directory overrides evidence that agrees. */
export const isCopyRequested = ({ name }: RestoreTarget, prefer: RestorePreferences = {}): boolean =>
  prefer[name] === "backup";

export const isLeftOutSince = (copy: VolumeSnapshot, snapshots: readonly VolumeSnapshot[]): boolean =>
  snapshots.some(
    ({ repository, sequence = 0, excluded = [] }) =>
      repository === copy.repository && sequence > (copy.sequence ?? 0) && excluded.includes(copy.name),
  );

const describeCopy = (copy: VolumeSnapshot): string =>
  `the copy of ${copy.at} (snapshot ${formatSnapshotId(copy)} of ${copy.node}, ${formatSize(copy.sizeBytes)})`;

function describeOrigin({ origin, proof }: DataOnDisk, { clusterId, copy }: Evidence): string {
  if (proof !== undefined && copy !== undefined)
    return `which ${proof === "continues" ? "continues" : "matches"} snapshot ${formatSnapshotId(copy)}`;
  if (origin === undefined) return "of unknown origin";
  const date =
    origin.at === undefined
      ? ""
      : ` (${origin.by === "backup" ? "last copied at" : "restored from a copy of"} ${origin.at})`;
  if (origin.by === "rehearsal") return `left by a REHEARSAL${date}`;
  if (!isOfCluster(origin, clusterId)) return `of ANOTHER CLUSTER${date}`;
  return origin.at === undefined ? "which an earlier restore created empty" : `which continues another copy${date}`;
}

const UNREAD_DISK_SIDE: ConflictSide = {
  id: "disk",
  description: "the data on the disk that is not mounted yet; the first boot stops if there is none",
};

function toDiskSide(disk: DataOnDisk, evidence: Evidence): ConflictSide {
  const { summary } = disk;
  const size = summary ? `, ${formatSize(summary.sizeBytes)}, last changed ${summary.changedAt}` : "";
  const loss = evidence.copy === undefined ? "" : "; what only the copy has is lost";
  return { id: "disk", description: `the data on this machine, ${describeOrigin(disk, evidence)}${size}${loss}` };
}

/** A subject has only one choice, so the copies that disagree among themselves are all sides of its conflict. */
function listCopySides(copy: VolumeSnapshot, { rivals }: Evidence, consequence: string): readonly ConflictSide[] {
  const sides = rivals?.sides ?? [{ id: "backup", description: describeCopy(copy) }];
  return sides.map((side) => ({ ...side, description: `${side.description}${consequence}` }));
}

function listReplacingSides({ hasMount }: DataOnDisk, evidence: Evidence): readonly ConflictSide[] {
  const { target, copy } = evidence;
  if (copy === undefined) {
    const instead = "to start without that data, erase its disk, or use another directory in the document";
    return [{ id: "backup", description: "there is no copy", instead }];
  }
  const sides = listCopySides(copy, evidence, "; the data on this machine is deleted");
  const instead = `${target.path} has a mount point, so to choose it, have the document wipe that disk`;
  return hasMount ? sides.map((side) => ({ ...side, instead })) : sides;
}

function decideOnData(disk: DataOnDisk, evidence: Evidence): Decision {
  const { target, copy, rivals, clusterId, prefer } = evidence;
  const kept = { ...target, action: "keep", ...(copy && { snapshot: copy }) } as const;
  if (disk.proof === "restored" && (rivals === undefined || rivals.chosen !== undefined))
    return { item: { ...kept, comparison: "restored" } };
  if (rivals === undefined && (copy === undefined || !isCopyRequested(target, prefer))) {
    if (disk.proof !== undefined) return { item: { ...kept, comparison: disk.proof } };
    const isOnlyData = copy === undefined || copy.isEmpty === true;
    if (isOnlyData && !isForeign(disk.origin, clusterId)) return { item: { ...target, action: "keep" } };
  }
  const sides = [toDiskSide(disk, evidence), ...listReplacingSides(disk, evidence)];
  const conflict = resolveConflict({ subject: target.name, sides }, prefer);
  if (conflict.chosen === undefined) return { conflict, item: { ...kept, comparison: "conflict" } };
  return {
    conflict,
    item: conflict.chosen === "disk" ? { ...kept, comparison: "chosen" } : { ...kept, action: "overwrite" },
  };
}

function decideWithoutData(evidence: Evidence): Decision {
  const { target, disk, copy, rivals, exclusion, prefer } = evidence;
  const empty = { ...target, action: "empty", isExcluded: true } as const;
  if (copy === undefined)
    return { item: exclusion ? empty : { ...target, action: disk.state === "empty" ? "keep" : "no-copy" } };
  const isUnread = disk.state === "unmounted";
  const restored = { ...target, action: "restore", snapshot: copy } as const;
  const chosen = isUnread ? ({ ...restored, action: "overwrite" } as const) : restored;
  if (exclusion === undefined && rivals === undefined)
    return { item: isCopyRequested(target, prefer) ? chosen : restored };
  const sides = [
    ...(exclusion
      ? [{ id: "file", description: "the document excludes it from backups, so no copy is restored" }]
      : []),
    ...listCopySides(copy, evidence, isUnread ? "; it replaces any data on the disk" : ""),
    ...(isUnread ? [UNREAD_DISK_SIDE] : []),
  ];
  const conflict = resolveConflict({ subject: target.name, sides }, prefer);
  if (conflict.chosen === undefined) return { conflict, item: { ...restored, comparison: "conflict" } };
  if (conflict.chosen === "disk") return { conflict, item: { ...target, action: "keep", comparison: "chosen" } };
  return { conflict, item: conflict.chosen === "file" ? empty : chosen };
}

export function decideRestore(found: Evidence): Decision {
  const { target, disk, copy, exclusion, prefer } = found;
  const isOutdated = exclusion === "confirmed" && !isCopyRequested(target, prefer);
  const evidence =
    isOutdated || (exclusion && copy?.isEmpty) ? { ...found, copy: undefined, rivals: undefined } : found;
  if (disk.state === "data") return decideOnData(disk, evidence);
  const { item, conflict } = decideWithoutData(evidence);
  const isPending = disk.state === "unmounted" && item.action !== "overwrite";
  const warning =
    isOutdated &&
    copy !== undefined &&
    `${target.name} has ${describeCopy(copy)}, but later backups left it out; to restore it, add --prefer ${target.name}=backup`;
  return {
    item: isPending ? { comparison: "pending", ...item } : item,
    ...(conflict && { conflict }),
    ...(warning && { warning }),
  };
}
