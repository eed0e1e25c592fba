/**
 * Orders a cluster's backups without trusting the clocks that dated them, and selects those that retention deletes.
 *
 * A backup's sequence number is its time in milliseconds, or one more than the cluster's highest number if that is
 * greater. The numbers therefore only grow, and a backup from an older release takes its place by its date.
 */
import { type BackupFileName, formatBackupFileName, parseBackupFileName, toBackupClusterId } from "./names.ts";

/** Clocks that differ by less than this both count as right. */
const CLOCK_TOLERANCE_MS = 60 * 60_000;

export const isInTheFuture = (atMs: number, nowMs: number): boolean => atMs > nowMs + CLOCK_TOLERANCE_MS;

interface ListedBackup {
  readonly name: string;
  readonly sender?: string;
}

export type ParsedBackup<T extends ListedBackup = ListedBackup> = BackupFileName & { readonly file: T };

/** Leaves out the files that are not backups. */
export const parseBackups = <T extends ListedBackup>(files: readonly T[]): readonly ParsedBackup<T>[] =>
  files.flatMap((file) => {
    const parsed = parseBackupFileName(file.name);
    return parsed === undefined ? [] : { ...parsed, file };
  });

const compareNewestFirst = (a: BackupFileName, b: BackupFileName): number => b.sequence - a.sequence || b.atMs - a.atMs;

/** Names a new backup so that it follows every backup of its cluster in `existing`, whichever machine made it. */
export function nameNextBackup(
  existing: readonly ListedBackup[],
  { hostname, clusterId, at }: Pick<BackupFileName, "hostname" | "clusterId" | "at">,
  generation = 0,
): string {
  const highest = parseBackups(existing)
    .filter((each) => each.clusterId === toBackupClusterId(clusterId))
    .reduce((max, { sequence }) => Math.max(max, sequence), 0);
  return formatBackupFileName(hostname, clusterId, at, Date.parse(at) > highest ? undefined : highest + 1, generation);
}

/**
 * Groups the backups by sender and cluster, each group newest first. The node's own backups of `ownClusterId` come
 * first. Two clusters share no sequence, so the other groups follow by the date of their newest backup.
 */
export function sortBackups<T extends ListedBackup>(
  backups: readonly ParsedBackup<T>[],
  ownClusterId?: string,
): readonly ParsedBackup<T>[] {
  const keyOf = (clusterId: string, sender = ""): string => `${toBackupClusterId(clusterId)}/${sender}`;
  const groups = Map.groupBy(backups.toSorted(compareNewestFirst), (each) => keyOf(each.clusterId, each.file.sender));
  const isOwn = (key: string): number => Number(key === keyOf(ownClusterId ?? ""));
  return [...groups]
    .toSorted(([keyA, [a]], [keyB, [b]]) => isOwn(keyB) - isOwn(keyA) || (b?.atMs ?? 0) - (a?.atMs ?? 0))
    .flatMap(([, group]) => group);
}

/**
 * Returns the file names to delete so that `keep` backups of the same node and cluster remain. `verifiedName` is the
 * backup that was just verified. Files from other nodes, clusters or programs are never returned, nor
 * those of a restore after `dataSinceMs`, which a successor with the same name has made.
 *
 * An older release numbers its backups by its clock alone, which calls for two precautions. A backup from the future may
 * be much older than its number, so it is not counted. One that was made after a rollback may be much newer than its
 * number, so the `keep` latest dates stay too.
 */
export function findBackupsToPrune(
  files: readonly ListedBackup[],
  verifiedName: string,
  keep: number,
  dataSinceMs = 0,
): readonly string[] {
  const verified = parseBackupFileName(verifiedName);
  if (verified === undefined) return [];
  const earlier = parseBackups(files)
    .filter(({ hostname, clusterId }) => hostname === verified.hostname && clusterId === verified.clusterId)
    .filter(({ sequence, generation }) => sequence < verified.sequence && generation <= dataSinceMs)
    .toSorted(compareNewestFirst);
  const counted = [verified, ...earlier.filter(({ atMs }) => !isInTheFuture(atMs, verified.atMs))];
  const oldestKept = counted[keep - 1];
  if (oldestKept === undefined) return [];
  const latestDates = new Set(counted.toSorted((a, b) => b.atMs - a.atMs).slice(0, keep));
  return earlier
    .filter((each) => each.sequence < oldestKept.sequence && !latestDates.has(each))
    .map(({ file }) => file.name);
}
