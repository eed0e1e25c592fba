/**
 * Runs `k0s backup`. The command copies the datastore into its temporary directory and packs every image bundle, so it
 * runs in a dedicated unit that sees no bundles and works in a private directory on the datastore's filesystem.
 */
import { type AppError, fail } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";
import { K0S_DATA_DIR } from "./paths.ts";

export const K0S_BACKUP_UNIT = "corium-k0s-backup.service";

/**
 * The unit reaches the staging directory through this symbolic link. If its temporary directory had `/var/lib/k0s` in its path,
 * k0s would archive the datastore under that path, where `k0s restore` does not look for it.
 */
export const K0S_BACKUP_STAGING_LINK = "/run/corium/backup";

/** The name of the file in the staging directory that receives the backup unit's standard output. */
export const K0S_BACKUP_ARCHIVE_NAME = "k0s.tar.gz";

const DATASTORE_FILES = { etcd: ["etcd/member/snap/db"], sqlite: ["db/state.db", "db/state.db-wal"] } as const;

export const ETCD_DATABASE_PATH = `${K0S_DATA_DIR}/${DATASTORE_FILES.etcd[0]}`;

export type DatastoreKind = keyof typeof DATASTORE_FILES;

/** Returns the staging directory that is on the same filesystem as the datastore. */
export function k0sBackupStagingDirectory(datastore: DatastoreKind, mountPoints: readonly string[]): string {
  const datastoreDirectory = `${K0S_DATA_DIR}/${datastore === "etcd" ? "etcd" : "db"}`;
  return `${mountPoints.includes(datastoreDirectory) ? datastoreDirectory : K0S_DATA_DIR}/backup-staging`;
}

/**
 * Estimates the size of k0s's copy of the datastore. It takes the largest file and not the sum, because SQLite's
 * write-ahead log repeats pages of the database (all of them after kine starts).
 */
export async function estimateDatastoreBytes(
  { files }: Host,
  datastore: DatastoreKind,
): Promise<Result<number, AppError>> {
  let sizeBytes = 0;
  for (const name of DATASTORE_FILES[datastore]) {
    const stat = await files.stat(`${K0S_DATA_DIR}/${name}`);
    if (!stat.ok) return stat;
    sizeBytes = Math.max(sizeBytes, stat.value?.sizeBytes ?? 0);
  }
  return ok(sizeBytes);
}

/** Removes a staging directory, first stopping any backup that a killed daemon left running. */
export async function removeK0sBackupStaging(host: Host, directory: string): Promise<Result<void, AppError>> {
  const found = await host.files.stat(directory);
  if (found.ok && found.value === null) return ok(undefined);
  const stopped = await host.systemd.stop(K0S_BACKUP_UNIT);
  await host.systemd.resetFailed(K0S_BACKUP_UNIT);
  const removed = await host.files.remove(directory, { recursive: true });
  return stopped.ok ? removed : stopped;
}

/**
 * Runs `k0s backup` in a staging directory and returns the archive's path. The caller removes the directory, whatever
 * the result.
 */
export async function takeK0sBackup(host: Host, directory: string): Promise<Result<string, AppError>> {
  const created = await host.files.mkdir(directory, { mode: 0o700 });
  const linked = created.ok ? await host.files.symlink(directory, K0S_BACKUP_STAGING_LINK) : created;
  if (!linked.ok) return linked;
  const started = await host.systemd.start(K0S_BACKUP_UNIT);
  await host.files.remove(K0S_BACKUP_STAGING_LINK);
  if (started.ok) return ok(`${directory}/${K0S_BACKUP_ARCHIVE_NAME}`);
  return fail("k0s-backup", `k0s backup failed: ${(await lastError(host)) ?? started.error.message}`);
}

/** Returns the error that k0s or systemd logged for the last backup run. */
async function lastError(host: Host): Promise<string | undefined> {
  const tail = await host.systemd.journalTail(K0S_BACKUP_UNIT, 20);
  const lines = tail.ok ? tail.value : [];
  const last = lines.slice(lines.findLastIndex((line) => line.startsWith("Starting ")) + 1);
  return (last.find((line) => line.startsWith("Error: ")) ?? last.find((line) => /failed/i.test(line)))?.replace(
    "Error: ",
    "",
  );
}
