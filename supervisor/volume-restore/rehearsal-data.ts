/** Finds the directories that a rehearsal has created, which the reset that ends it deletes. */
import { basename } from "node:path";
import type { Document } from "../../config/document.ts";
import { DATA_ORIGIN_NAME, volumesDirectory } from "../../k0s/volumes/model.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { RehearsalDirectory } from "../../provision/reset/model.ts";
import type { RehearsalRecord } from "../../state/restored.ts";
import { readDataOrigin, toOriginPath } from "../volume-backup/origin.ts";
import { listDeletedIn } from "../volumes/deleted.ts";
import { stagingBeside } from "./put-in-place.ts";
import { toVolumeTarget } from "./select.ts";

/** What the machine held before the rehearsal stays. So does a directory of unknown origin. */
export async function listRehearsalDirectories(
  host: Host,
  document: Document,
  { copies }: Pick<RehearsalRecord, "copies">,
): Promise<readonly RehearsalDirectory[]> {
  const directory = volumesDirectory(document);
  const names = directory === undefined ? undefined : await host.files.list(`${directory}/${DATA_ORIGIN_NAME}`);
  const targets = [
    ...(names?.ok === true ? names.value : []).flatMap((name) => toVolumeTarget(document, name) ?? []),
    ...(copies?.volumes?.directories ?? []).map((path) => ({ name: path, path })),
  ];
  const deleted = directory === undefined ? [] : await listDeletedIn(host, directory);
  const found: RehearsalDirectory[] = [];
  for (const { name, path } of targets) {
    const origin = await readDataOrigin(host, path);
    if (origin?.by !== "rehearsal" || origin.isKept === true) continue;
    const kept = deleted.flatMap((each) => (each.volume?.path.endsWith(`/${basename(path)}`) ? each.directory : []));
    // The origin goes last, so that an interrupted reset finds the directory again.
    found.push({ name, path, deletes: [path, stagingBeside(path), ...kept, toOriginPath(path)] });
  }
  return found;
}
