/** Lists and reads the backups in all of this node's backup destinations. */
import { computeClusterId } from "../../lib/archive/cluster-id.ts";
import { parseBackups, sortBackups } from "../../lib/archive/order.ts";
import type { Document } from "../../config/document.ts";
import { isDnsLabel } from "../../config/values/names.ts";
import type { BackupsAnswer, StoredBackup } from "../../api/backup.ts";
import { type AppError, fail, formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import type { SizedStream } from "../../lib/core/byte-stream.ts";
import type { Result } from "../../lib/core/result.ts";
import { readClusterCa } from "../node/identity/cluster-ca.ts";
import { openBackupDownload } from "./download.ts";
import { type BackupDependencies, type BackupDestination, ON_DEMAND_BACKUP_DIR } from "./model.ts";
import {
  createBucketDestination,
  createDirectoryBackupDestination,
  createOnDemandBackupDestination,
  createScheduledBackupDestinations,
} from "./destinations.ts";
import { findFormerBackupDirectory } from "./former-directory.ts";
import { hasBackupStore, openReceivedBackupDirectory, listReceivedBackupDirectories } from "./store.ts";

/** Returns the node's own destinations, nearest first, or only the given sender's directory. */
async function selectDestinations(
  ports: BackupDependencies,
  document: Document,
  sender?: string,
): Promise<readonly BackupDestination[]> {
  if (sender === undefined) {
    return [
      createOnDemandBackupDestination(ports, document),
      ...(await findFormerBackupDirectory(ports, document)),
      ...createScheduledBackupDestinations(ports, document),
    ];
  }
  return hasBackupStore(document) && isDnsLabel(sender) ? [openReceivedBackupDirectory(ports, document, sender)] : [];
}

export async function listDestination(destination: BackupDestination): Promise<BackupsAnswer> {
  const listed = await destination.list();
  if (!listed.ok) return { backups: [], problems: [`${destination.name}: ${formatErrorOnOneLine(listed.error)}`] };
  const { sender } = destination;
  const backups = parseBackups(listed.value).map(({ at, file: { name, sizeBytes } }): StoredBackup => ({
    name,
    at,
    sizeBytes,
    place: destination.name,
    ...(sender && { sender }),
  }));
  return { backups, problems: [] };
}

/** The backups of the node's own cluster come first. */
export async function listStoredBackups(ports: BackupDependencies, document: Document): Promise<BackupsAnswer> {
  const others = hasBackupStore(document) ? await listReceivedBackupDirectories(ports, document) : [];
  const all = await Promise.all([...(await selectDestinations(ports, document)), ...others].map(listDestination));
  const authority = await readClusterCa(ports.host, document.role);
  const sorted = sortBackups(
    parseBackups(all.flatMap(({ backups }) => backups)),
    authority && computeClusterId(authority),
  );
  return {
    backups: sorted.map(({ file }) => file),
    problems: all.flatMap(({ problems }) => problems),
  };
}

/**
 * Returns the destinations that a machine can read before its first boot. A receiver does not know the machine yet, and a
 * directory is left out if it is on a disk that only the first boot mounts.
 */
export async function selectDestinationsBeforeFirstBoot(
  ports: BackupDependencies,
  document: Document,
): Promise<readonly BackupDestination[]> {
  const { path, s3 } = document.backup ?? {};
  const directories = [ON_DEMAND_BACKUP_DIR, ...(path === undefined ? [] : [path])].map((directory) =>
    createDirectoryBackupDestination(ports, document, directory),
  );
  const listings = await Promise.all(directories.map((directory) => directory.list()));
  const readable = directories.filter((_, at) => listings[at]?.ok === true);
  return s3 === undefined ? readable : [...readable, createBucketDestination(ports, document, s3)];
}

/**
 * Opens a stored backup by name. Only files that a destination lists are read, so a name cannot reach any other path.
 * Senders choose their own file names, so their backups are returned only if `sender` is given. `error.code` is
 * `no-backup` if no destination has the file.
 */
export const openStoredBackup = async (
  ports: BackupDependencies,
  document: Document,
  name: string,
  sender?: string,
): Promise<Result<SizedStream, AppError>> => openBackupIn(await selectDestinations(ports, document, sender), name);

export async function openBackupIn(
  destinations: readonly BackupDestination[],
  name: string,
): Promise<Result<SizedStream, AppError>> {
  const details: string[] = [];
  for (const destination of destinations) {
    const { backups, problems } = await listDestination(destination);
    details.push(...problems);
    const found = backups.find((each) => each.name === name);
    if (found === undefined) continue;
    const read = await openBackupDownload(destination, found);
    if (read.ok) return read;
    details.push(`${destination.name}: ${formatErrorOnOneLine(read.error)}`);
  }
  if (details.length > 0) return fail("backup-unread", "failed to read the backup from any destination", { details });
  return fail("no-backup", "backup not found", {
    hint: "list the backups with `cctl backup list NODE`; pass --sender for a backup that is listed with a sender",
  });
}
