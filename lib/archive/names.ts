/**
 * Formats and parses backup file names. Older releases accept only `corium-HOST-CLUSTER-TIME.tar.age`, as receivers and
 * in cctl, so a generation and a sequence number are written as suffixes of HOST. No hostname contains their underscore.
 */

const BACKUP_NAME_PATTERN =
  /^corium-([\w.-]+?)(?:_gen(\d{1,15}))?(?:_seq(\d{1,15}))?-([0-9a-f]{8})-(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d\.\d{3})Z\.tar\.age$/;

/** A receiver accepts no longer name. This fits the longest hostname, and the temporary name of a partly written file. */
export const MAX_BACKUP_NAME_LENGTH = 128;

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
  /** The time in milliseconds of the restore that its controller had done or overruled, or 0 (`readDataGeneration`). */
  readonly generation: number;
}

export const toBackupClusterId = (clusterId: string): string => clusterId.slice(0, 8);

/**
 * The file name includes the cluster ID, so a node that creates a new cluster under its old hostname never deletes the
 * previous cluster's backups.
 */
export function formatBackupFileName(
  hostname: string,
  clusterId: string,
  at: string,
  sequence?: number,
  generation = 0,
): string {
  const host = `${hostname}${generation === 0 ? "" : `_gen${generation}`}${sequence === undefined ? "" : `_seq${sequence}`}`;
  const name = `corium-${host}-${toBackupClusterId(clusterId)}-${at.replaceAll(/[-:]/g, "")}.tar.age`;
  const isTooLong = generation !== 0 && name.length > MAX_BACKUP_NAME_LENGTH;
  return isTooLong ? formatBackupFileName(hostname, clusterId, at, sequence) : name;
}

/** Returns undefined if the name is not a backup file name. */
export function parseBackupFileName(name: string): BackupFileName | undefined {
  const [, hostname, generation = 0, sequence, clusterId, year, month, day, hour, minute, second] =
    BACKUP_NAME_PATTERN.exec(name) ?? [];
  if (hostname === undefined || clusterId === undefined) return undefined;
  const at = `${year}-${month}-${day}T${hour}:${minute}:${second}Z`;
  const atMs = Date.parse(at) || 0;
  return {
    hostname,
    clusterId,
    at,
    atMs,
    sequence: sequence === undefined ? atMs : Number(sequence),
    generation: Number(generation),
  };
}
