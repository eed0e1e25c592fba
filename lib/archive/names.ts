/**
 * Formats and parses backup file names. Older releases accept only `corium-HOST-CLUSTER-TIME.tar.age`, as receivers and
 * in cctl, so a sequence number is written as a suffix of HOST. No hostname contains its underscore.
 */

const BACKUP_NAME_PATTERN =
  /^corium-([\w.-]+?)(?:_seq(\d{1,15}))?-([0-9a-f]{8})-(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d\.\d{3})Z\.tar\.age$/;

export interface BackupFileName {
  readonly hostname: string;
  /** The start of the cluster's ID, as `toBackupClusterId` returns it. */
  readonly clusterId: string;
  /** What the node's clock read. */
  readonly at: string;
  /** The same time as a number, or 0 if it is not a valid date. */
  readonly atMs: number;
  /** Orders the backups of one cluster. It equals `atMs` unless the name has a sequence number. */
  readonly sequence: number;
}

export const toBackupClusterId = (clusterId: string): string => clusterId.slice(0, 8);

/**
 * The file name includes the cluster ID, so a node that creates a new cluster under its old hostname never deletes the
 * previous cluster's backups.
 */
export function formatBackupFileName(hostname: string, clusterId: string, at: string, sequence?: number): string {
  const host = sequence === undefined ? hostname : `${hostname}_seq${sequence}`;
  return `corium-${host}-${toBackupClusterId(clusterId)}-${at.replaceAll(/[-:]/g, "")}.tar.age`;
}

/** Returns undefined if the name is not a backup file name. */
export function parseBackupFileName(name: string): BackupFileName | undefined {
  const [, hostname, sequence, clusterId, year, month, day, hour, minute, second] =
    BACKUP_NAME_PATTERN.exec(name) ?? [];
  if (hostname === undefined || clusterId === undefined) return undefined;
  const at = `${year}-${month}-${day}T${hour}:${minute}:${second}Z`;
  const atMs = Date.parse(at) || 0;
  return { hostname, clusterId, at, atMs, sequence: sequence === undefined ? atMs : Number(sequence) };
}
