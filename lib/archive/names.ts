/** Formats and parses backup file names, and selects the backups that retention deletes. */

const BACKUP_NAME_PATTERN = /^corium-([\w.-]+-[0-9a-f]{8})-(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d\.\d{3})Z\.tar\.age$/;

/**
 * The file name includes the cluster ID, so a node that creates a new cluster under its old hostname never deletes the
 * previous cluster's backups.
 */
export const formatBackupFileName = (hostname: string, clusterId: string, at: string): string =>
  `corium-${hostname}-${clusterId.slice(0, 8)}-${at.replaceAll(/[-:]/g, "")}.tar.age`;

/**
 * Returns undefined if the name is not a backup file name. `maker` identifies the node and cluster that created the
 * backup.
 */
export function parseBackupFileName(name: string): { readonly nodeName: string; readonly at: string } | undefined {
  const [, nodeName, year, month, day, hour, minute, second] = BACKUP_NAME_PATTERN.exec(name) ?? [];
  return nodeName === undefined ? undefined : { nodeName, at: `${year}-${month}-${day}T${hour}:${minute}:${second}Z` };
}

/**
 * Returns the file names to delete so that `keep` backups of the same node and cluster remain. `verifiedName` is the
 * backup that was just verified. A backup with a later timestamp is neither counted nor returned, because one of the
 * two was made under a wrong clock and their order is unknown. Files from other nodes or programs are never returned.
 */
export function findBackupsToPrune(names: readonly string[], verifiedName: string, keep: number): readonly string[] {
  const nodeName = parseBackupFileName(verifiedName)?.nodeName;
  const others = names.filter(
    (name) => name < verifiedName && nodeName !== undefined && parseBackupFileName(name)?.nodeName === nodeName,
  );
  return others
    .toSorted()
    .toReversed()
    .slice(keep - 1);
}
