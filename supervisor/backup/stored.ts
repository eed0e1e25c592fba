/** The backups that the node's places hold. */
import { parseName } from "../../lib/archive/names.ts";
import type { Document } from "../../config/document.ts";
import { isLabel } from "../../config/names.ts";
import type { BackupsAnswer, StoredBackup } from "../../api/backup.ts";
import { type AppError, fail, inOneLine } from "../../lib/core/app-error.ts";
import type { SizedStream } from "../../lib/core/byte-stream.ts";
import type { Result } from "../../lib/core/result.ts";
import { startReading } from "./download.ts";
import type { BackupPorts, Place } from "./model.ts";
import { askedPlace, scheduledPlaces } from "./places.ts";
import { hasStore, senderPlace, senderPlaces } from "./store.ts";

/** Its own, the nearest first, or the one of a sender. */
function placesOf(ports: BackupPorts, document: Document, sender?: string): readonly Place[] {
  if (sender === undefined) return [askedPlace(ports, document), ...scheduledPlaces(ports, document)];
  return hasStore(document) && isLabel(sender) ? [senderPlace(ports, document, sender)] : [];
}

async function lookAt(place: Place): Promise<BackupsAnswer> {
  const listed = await place.list();
  if (!listed.ok) return { backups: [], problems: [`${place.name}: ${inOneLine(listed.error)}`] };
  const { sender } = place;
  const backups = listed.value.flatMap(({ name, sizeBytes }): StoredBackup[] => {
    const at = parseName(name)?.at;
    return at === undefined ? [] : [{ name, at, sizeBytes, place: place.name, ...(sender && { sender }) }];
  });
  return { backups, problems: [] };
}

export async function listBackups(ports: BackupPorts, document: Document): Promise<BackupsAnswer> {
  const others = hasStore(document) ? await senderPlaces(ports, document) : [];
  const all = await Promise.all([...placesOf(ports, document), ...others].map(lookAt));
  return {
    backups: all.flatMap(({ backups }) => backups).toSorted((a, b) => b.at.localeCompare(a.at)),
    problems: all.flatMap(({ problems }) => problems),
  };
}

/**
 * Only what a place lists is read, so a name leads nowhere else. A sender chooses its names, so what it sent is given only to
 * those who ask for that `sender`. `error.code` is `no-backup` where every place says no.
 */
export async function readStored(
  ports: BackupPorts,
  document: Document,
  name: string,
  sender?: string,
): Promise<Result<SizedStream, AppError>> {
  const details: string[] = [];
  for (const place of placesOf(ports, document, sender)) {
    const { backups, problems } = await lookAt(place);
    details.push(...problems);
    const found = backups.find((each) => each.name === name);
    if (found === undefined) continue;
    const read = await startReading(place, found);
    if (read.ok) return read;
    details.push(`${place.name}: ${inOneLine(read.error)}`);
  }
  if (details.length > 0) return fail("backup-unread", "no place gives that backup", { details });
  return fail("no-backup", "there is no backup of that name", {
    hint: "`cctl backup list NODE` says which there are; one that has a sender there takes --sender",
  });
}
