/** The backups that this node keeps for others. A sender is trusted with nothing but its own folder. */
import { tooLarge } from "../../lib/archive/archive.ts";
import { MAX_BACKUP_BYTES } from "../../lib/archive/model.ts";
import { parseName } from "../../lib/archive/names.ts";
import type { Document } from "../../config/document.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { SizedStream } from "../../lib/core/byte-stream.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { startReading } from "./download.ts";
import type { BackupPorts, Place } from "./model.ts";
import { folderPlace, namesIn, writeToFolder } from "./places.ts";

export type StoreDocument = Document & Required<Pick<Document, "backupStore">>;

export const hasStore = (document: Document | undefined): document is StoreDocument =>
  document?.backupStore !== undefined;

/** By it no sender's name leads to a folder that has another use. */
const PREFIX = "from-";
/** The longest hostname fits, and so does the name of the half-written file. */
const MAX_NAME_LENGTH = 128;

export const senderPlace = (ports: BackupPorts, document: StoreDocument, sender: string): Place =>
  folderPlace(ports, document, `${document.backupStore.path}/${PREFIX}${sender}`, sender);

/** Also of senders that the document names no more: a dead node's backups are wanted most. */
export async function senderPlaces(ports: BackupPorts, document: StoreDocument): Promise<readonly Place[]> {
  const { path } = document.backupStore;
  const listed = await namesIn(ports, document, path);
  if (!listed.ok) return [{ ...folderPlace(ports, document, path), list: async () => listed }];
  const folders = listed.value.filter((name) => name.startsWith(PREFIX));
  return folders.map((name) => senderPlace(ports, document, name.slice(PREFIX.length)));
}

export function judgeName(name: string): Result<void, AppError> {
  if (name.length <= MAX_NAME_LENGTH && parseName(name) !== undefined) return ok(undefined);
  return fail("backup-name", `wanted a name corium-HOST-CLUSTER-TIME.tar.age of at most ${MAX_NAME_LENGTH} characters`);
}

/** The senders that have a transfer in progress, each with the disk space that it will take. */
export type Transfers = Map<string, number>;

export const noTransfers = (): Transfers => new Map();

/** One request's way to a sender's folder. */
export interface Visit {
  readonly ports: BackupPorts;
  readonly document: StoreDocument;
  readonly sender: string;
  readonly transfers: Transfers;
}

/** The value ends the transfer. */
function beginTransfer({ sender, transfers }: Visit, reservedBytes: number): Result<() => void, AppError> {
  if (transfers.has(sender)) return fail("busy", "another backup of this sender is on its way; wait for it");
  transfers.set(sender, reservedBytes);
  return ok(() => void transfers.delete(sender));
}

/** The stream is read only if the backup is accepted. */
export async function receive(visit: Visit, name: string, backup: SizedStream): Promise<Result<void, AppError>> {
  const { ports, document, sender, transfers } = visit;
  if (backup.sizeBytes > MAX_BACKUP_BYTES) return tooLarge(backup.sizeBytes);
  const place = senderPlace(ports, document, sender);
  const reservedBytes = [...transfers.values()].reduce((sum, size) => sum + size, 0);
  const end = beginTransfer(visit, backup.sizeBytes);
  if (!end.ok) return end;
  try {
    const listed = await place.list();
    if (!listed.ok) return listed;
    const { length } = listed.value.filter((other) => other.name !== name);
    if (length >= document.backupStore.maxPerSender) {
      const hint = `set backupStore.maxPerSender of the receiver above ${length}, and above the sender's backup.keep`;
      return fail("backup-count", `it has ${length} backups of ${sender}, and takes no more`, { hint });
    }
    return await writeToFolder(ports, document, { folder: place.name, name, reservedBytes }, backup);
  } finally {
    end.value();
  }
}

/** `over` is aborted when the response is sent or the sender is gone. */
export async function giveBack(visit: Visit, name: string, over: AbortSignal): Promise<Result<SizedStream, AppError>> {
  const place = senderPlace(visit.ports, visit.document, visit.sender);
  const listed = await place.list();
  if (!listed.ok) return listed;
  const found = listed.value.find((each) => each.name === name);
  if (found === undefined) return fail("no-backup", "there is no backup of that name");
  const end = beginTransfer(visit, 0);
  if (!end.ok) return end;
  try {
    return await startReading(place, found);
  } finally {
    if (over.aborted) end.value();
    else over.addEventListener("abort", end.value);
  }
}
