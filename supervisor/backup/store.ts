/** The backups that this node keeps for others. A sender is trusted with nothing but its own folder. */
import { tooLarge } from "../../backup/archive.ts";
import { MAX_BACKUP_BYTES } from "../../backup/model.ts";
import { parseName } from "../../backup/names.ts";
import type { Document } from "../../config/document.ts";
import { type AppError, fail } from "../../kit/app-error.ts";
import { ok, type Result } from "../../kit/result.ts";
import { judgeTransfers } from "./judge.ts";
import type { BackupPorts, Place } from "./model.ts";
import { folderPlace, namesIn } from "./places.ts";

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

/** What the daemon's senders share. */
export interface Transfers {
  /** A backup is in memory while it comes or goes: its size, by sender. */
  readonly held: Map<string, number>;
  /** One is written at a time, so that each finds the room that the one before has left. */
  writing: Promise<unknown>;
}

export const noTransfers = (): Transfers => ({ held: new Map(), writing: Promise.resolve() });

/** One request's way to a sender's folder. */
export interface Visit {
  readonly ports: BackupPorts;
  readonly document: StoreDocument;
  readonly sender: string;
  readonly transfers: Transfers;
}

/** The value lets go of it. */
async function holdMemory(
  { ports, sender, transfers: { held } }: Visit,
  sizeBytes: number,
): Promise<Result<() => void, AppError>> {
  if (sizeBytes > MAX_BACKUP_BYTES) return tooLarge(sizeBytes);
  const meminfo = await ports.host.files.readText("/proc/meminfo");
  if (held.has(sender)) return fail("busy", "another backup of this sender is on its way; wait for it");
  const fits = judgeTransfers(meminfo.ok ? meminfo.value : "", [...held.values(), sizeBytes]);
  if (!fits.ok) return fits;
  held.set(sender, sizeBytes);
  return ok(() => void held.delete(sender));
}

/** `read` is called only for one that is welcome, and nothing is written before it has given all of it. */
export async function receive(
  visit: Visit,
  { name, sizeBytes }: { readonly name: string; readonly sizeBytes: number },
  read: () => Promise<Result<Uint8Array, AppError>>,
): Promise<Result<void, AppError>> {
  const { ports, document, sender, transfers } = visit;
  const place = senderPlace(ports, document, sender);
  const release = await holdMemory(visit, sizeBytes);
  if (!release.ok) return release;
  try {
    const listed = await place.list();
    if (!listed.ok) return listed;
    const { length } = listed.value.filter((other) => other.name !== name);
    if (length >= document.backupStore.maxPerSender) {
      const hint = `set backupStore.maxPerSender of the receiver above ${length}, and above the sender's backup.keep`;
      return fail("backup-count", `it has ${length} backups of ${sender}, and takes no more`, { hint });
    }
    const bytes = await read();
    if (!bytes.ok) return bytes;
    const written = transfers.writing.then(() => place.put(name, bytes.value));
    transfers.writing = written.catch(() => undefined);
    return await written;
  } finally {
    release.value();
  }
}

/** `over`: the answer is sent, or the sender is gone. Until then the backup is in memory. */
export async function giveBack(visit: Visit, name: string, over: AbortSignal): Promise<Result<Uint8Array, AppError>> {
  const place = senderPlace(visit.ports, visit.document, visit.sender);
  const listed = await place.list();
  if (!listed.ok) return listed;
  const found = listed.value.find((each) => each.name === name);
  if (found === undefined) return fail("no-backup", "there is no backup of that name");
  const release = await holdMemory(visit, found.sizeBytes);
  if (!release.ok) return release;
  try {
    return await place.get(name);
  } finally {
    if (over.aborted) release.value();
    else over.addEventListener("abort", release.value);
  }
}
