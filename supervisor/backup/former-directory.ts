/** Moves the backups that an earlier release has left on the state partition to the default directory. */
import type { Document } from "../../config/document.ts";
import { DEFAULT_BACKUP_DIRECTORY, STATE_BACKUP_DIRECTORY } from "../../config/schema/backup.ts";
import { listDocumentMountPoints } from "../../config/storage/mount-points.ts";
import { type AppError, formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import { isAtOrBelow } from "../../lib/core/paths.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { createCurrentDocumentReader } from "../node/document/current-document.ts";
import { createDirectoryBackupDestination, listBackupDirectory, writeBackupToDirectory } from "./destinations.ts";
import type { BackupDependencies, BackupDestination } from "./model.ts";

/** Returns the former directory for as long as it has not been moved, and nothing if the document uses it. */
export async function findFormerBackupDirectory(
  ports: BackupDependencies,
  document: Document,
): Promise<readonly BackupDestination[]> {
  const used = [...listDocumentMountPoints(document), document.backupStore?.path, document.backup?.volumes?.path];
  const isUsed = used.some((path) => path !== undefined && isAtOrBelow(path, STATE_BACKUP_DIRECTORY));
  if (isUsed || document.backup?.path !== DEFAULT_BACKUP_DIRECTORY) return [];
  const stat = await ports.host.files.stat(STATE_BACKUP_DIRECTORY, { noFollow: true });
  return stat.ok && stat.value?.kind === "directory"
    ? [createDirectoryBackupDestination(ports, document, STATE_BACKUP_DIRECTORY)]
    : [];
}

/** A failure must not prevent the next backup. The files stay listed in the former directory until they are moved. */
export async function moveFormerBackupsOrWarn(ports: BackupDependencies): Promise<void> {
  const { host, state } = ports;
  const document = createCurrentDocumentReader(state)()?.document;
  const moved = document && (await moveFormerBackups(ports, document));
  if (moved?.ok !== false) return;
  const message = `failed to move the backups in ${STATE_BACKUP_DIRECTORY} to ${DEFAULT_BACKUP_DIRECTORY}: ${formatErrorOnOneLine(moved.error)}`;
  state.events.add({ atMs: host.clock.nowMs(), kind: "backups-not-moved", severity: "warning", message });
}

/** A file is removed only after its copy is durable, so the next run continues after a failure or a power loss. */
async function moveFormerBackups(ports: BackupDependencies, document: Document): Promise<Result<void, AppError>> {
  const { files } = ports.host;
  const [former] = await findFormerBackupDirectory(ports, document);
  if (former === undefined) return ok(undefined);
  const listed = await former.list();
  if (!listed.ok) return listed;
  const directory = DEFAULT_BACKUP_DIRECTORY;
  for (const { name, sizeBytes } of listed.value) {
    const chunks = former.get(name, sizeBytes);
    const copied = await writeBackupToDirectory(ports, document, { directory, name }, { sizeBytes, chunks });
    const removed = copied.ok ? await former.remove(name) : copied;
    if (!removed.ok) return removed;
  }
  const left = await listBackupDirectory(ports, document, former.name);
  if (!left.ok) return left;
  if (left.value.length > 0) return ok(undefined);
  const removed = await files.remove(former.name, { recursive: true });
  // After a rollback, the earlier release finds and continues its backups through this link.
  return removed.ok ? files.symlink(directory, former.name) : removed;
}
