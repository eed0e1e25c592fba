/** Finds the volumes and named directories that a reset may erase, and the disks that they and their copies are on. */
import type { Document } from "../../config/document.ts";
import { DEFAULT_VOLUMES_PATH } from "../../config/schema/volumes.ts";
import { findMissingMountPoint, listDocumentMountPoints } from "../../config/storage/mount-points.ts";
import { readMountTable } from "../../k0s/pods/mounts.ts";
import { listLocalVolumes, listVolumesIn } from "../../k0s/volumes/list.ts";
import { isAtOrBelow } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok } from "../../lib/core/result.ts";
import type { RehearsalDirectory } from "../../provision/reset/model.ts";
import type { DirectoryOnDisk, VolumesBeforeReset } from "../../provision/reset/volumes-plan.ts";
import { volumeDestinationLocation } from "../volume-backup/destination.ts";
import { listDeletedIn } from "../volumes/deleted.ts";

/** A directory counts as having data unless it is known to be absent. */
async function mayHaveData({ files }: Host, document: Document, path: string): Promise<boolean> {
  const stat = await files.stat(path);
  if (!stat.ok || stat.value !== null) return true;
  const table = await readMountTable(files);
  return findMissingMountPoint(document, path, table.ok ? table.value : []) !== undefined;
}

/** Leaves out the data of a rehearsal, which is itself a copy. */
export async function inspectVolumesBeforeReset(
  host: Host,
  document: Document | undefined,
  rehearsed: readonly RehearsalDirectory[],
): Promise<VolumesBeforeReset> {
  const points = listDocumentMountPoints(document ?? {});
  const locate = (path: string): DirectoryOnDisk => ({
    path,
    isOnDataDisk: points.some((point) => isAtOrBelow(path, point)),
  });
  const isOwn = (path: string): boolean => rehearsed.every((each) => each.path !== path);
  // A node without the block may have volumes too: from before an earlier reset, or because only its controllers have it.
  const listed = await (document?.volumes
    ? listLocalVolumes(host, document)
    : listVolumesIn(host, DEFAULT_VOLUMES_PATH));
  const named: DirectoryOnDisk[] = [];
  for (const path of (document?.backup?.volumes?.directories ?? []).filter(isOwn))
    if (document && (await mayHaveData(host, document, path))) named.push(locate(path));
  const location = document && volumeDestinationLocation(document);
  const directory = locate(document?.volumes?.path ?? DEFAULT_VOLUMES_PATH);
  const deleted = (await listDeletedIn(host, directory.path)).flatMap((each) =>
    rehearsed.some(({ deletes }) => deletes.includes(each.directory)) ? [] : (each.volume ?? []),
  );
  return {
    directory,
    deleted,
    listed: listed.ok ? ok(listed.value.filter(({ path }) => isOwn(path))) : listed,
    named,
    destination: location?.startsWith("/") === true ? locate(location) : undefined,
  };
}
