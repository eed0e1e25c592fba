/** Stores backups on behalf of other nodes. Each sender can access only its own directory. */
import { backupTooLargeFailure } from "../../lib/archive/archive.ts";
import { MAX_BACKUP_BYTES } from "../../lib/archive/model.ts";
import { MAX_BACKUP_NAME_LENGTH, parseBackupFileName } from "../../lib/archive/names.ts";
import type { Document } from "../../config/document.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { SizedStream } from "../../lib/core/byte-stream.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { openBackupDownload } from "./download.ts";
import type { BackupDependencies, BackupDestination } from "./model.ts";
import { createDirectoryBackupDestination, listBackupDirectory, writeBackupToDirectory } from "./destinations.ts";

export type BackupReceiverDocument = Document & Required<Pick<Document, "backupStore">>;

export const hasBackupStore = (document: Document | undefined): document is BackupReceiverDocument =>
  document?.backupStore !== undefined;

/** This prefix ensures that a sender's name never maps to a directory that has another use. */
const SENDER_DIR_PREFIX = "from-";

export const openReceivedBackupDirectory = (
  ports: BackupDependencies,
  document: BackupReceiverDocument,
  sender: string,
): BackupDestination =>
  createDirectoryBackupDestination(
    ports,
    document,
    `${document.backupStore.path}/${SENDER_DIR_PREFIX}${sender}`,
    sender,
  );

/**
 * Returns a destination for every sender directory, including senders that were removed from the document, because a
 * dead node's backups are the ones most needed.
 */
export async function listReceivedBackupDirectories(
  ports: BackupDependencies,
  document: BackupReceiverDocument,
): Promise<readonly BackupDestination[]> {
  const { path } = document.backupStore;
  const listed = await listBackupDirectory(ports, document, path);
  if (!listed.ok) return [{ ...createDirectoryBackupDestination(ports, document, path), list: async () => listed }];
  const directories = listed.value.filter((name) => name.startsWith(SENDER_DIR_PREFIX));
  return directories.map((name) => openReceivedBackupDirectory(ports, document, name.slice(SENDER_DIR_PREFIX.length)));
}

export function validateBackupFileName(name: string): Result<void, AppError> {
  if (name.length <= MAX_BACKUP_NAME_LENGTH && parseBackupFileName(name) !== undefined) return ok(undefined);
  return fail(
    "backup-name",
    `invalid backup name: expected corium-HOST-CLUSTER-TIME.tar.age with at most ${MAX_BACKUP_NAME_LENGTH} characters`,
  );
}

/** Maps each sender that has a transfer in progress to the disk space reserved for it. */
export type ActiveBackupTransfers = Map<string, number>;

export const createBackupTransferTracker = (): ActiveBackupTransfers => new Map();

/** The context of one request from a node that stores its backups here. */
export interface BackupStoreRequestContext {
  readonly ports: BackupDependencies;
  readonly document: BackupReceiverDocument;
  readonly sender: string;
  readonly transfers: ActiveBackupTransfers;
}

/** Registers a transfer for the sender and returns a function that ends it. */
function beginTransfer(
  { sender, transfers }: BackupStoreRequestContext,
  reservedBytes: number,
): Result<() => void, AppError> {
  if (transfers.has(sender))
    return fail("busy", "another backup transfer for this sender is in progress; wait for it to finish");
  transfers.set(sender, reservedBytes);
  return ok(() => void transfers.delete(sender));
}

/** Stores a backup that another node uploads. The stream is read only if the backup is accepted. */
export async function receiveBackupFromSender(
  context: BackupStoreRequestContext,
  name: string,
  backup: SizedStream,
): Promise<Result<void, AppError>> {
  const { ports, document, sender, transfers } = context;
  if (backup.sizeBytes > MAX_BACKUP_BYTES) return backupTooLargeFailure(backup.sizeBytes);
  const destination = openReceivedBackupDirectory(ports, document, sender);
  const reservedBytes = [...transfers.values()].reduce((sum, size) => sum + size, 0);
  const endTransfer = beginTransfer(context, backup.sizeBytes);
  if (!endTransfer.ok) return endTransfer;
  try {
    const listed = await destination.list();
    if (!listed.ok) return listed;
    const { length } = listed.value.filter((other) => other.name !== name);
    if (length >= document.backupStore.maxPerSender) {
      const hint = `set the receiver's backupStore.maxPerSender higher than ${length} and higher than the sender's backup.keep`;
      return fail("backup-count", `the receiver already has ${length} backups from ${sender} and accepts no more`, {
        hint,
      });
    }
    return await writeBackupToDirectory(ports, document, { directory: destination.name, name, reservedBytes }, backup);
  } finally {
    endTransfer.value();
  }
}

/**
 * Streams a stored backup back to the node that sent it. `requestDone` is aborted when the response has been sent or
 * the sender disconnects.
 */
export async function streamBackupToOriginNode(
  context: BackupStoreRequestContext,
  name: string,
  requestDone: AbortSignal,
): Promise<Result<SizedStream, AppError>> {
  const destination = openReceivedBackupDirectory(context.ports, context.document, context.sender);
  const listed = await destination.list();
  if (!listed.ok) return listed;
  const found = listed.value.find((each) => each.name === name);
  if (found === undefined) return fail("no-backup", "backup not found");
  const endTransfer = beginTransfer(context, 0);
  if (!endTransfer.ok) return endTransfer;
  try {
    return await openBackupDownload(destination, found);
  } finally {
    if (requestDone.aborted) endTransfer.value();
    else requestDone.addEventListener("abort", endTransfer.value);
  }
}
