import type { Document } from "../../config/document.ts";
import { findMissingMountPoint } from "../../config/storage/mount-points.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { readMountTable } from "../pods/mounts.ts";
import { type LocalVolume, listVolumesMountPoints, parseVolumeDirectory, volumesDirectory } from "./model.ts";

/** Fails if a declared disk that holds the volumes is not mounted, because the bare mount point would look empty. */
async function checkVolumesMounted(
  { files }: Pick<Host, "files">,
  document: Document,
  directory: string,
): Promise<Result<void, AppError>> {
  if (listVolumesMountPoints(document).length === 0) return ok(undefined);
  const table = await readMountTable(files);
  if (!table.ok) return table;
  const missing = findMissingMountPoint(document, directory, table.value);
  if (missing === undefined) return ok(undefined);
  return fail("not-mounted", `the volumes are on ${missing}, which is not mounted`, {
    hint: "connect or unlock its disk; cctl status shows the node's storage",
  });
}

/** Lists this node's volumes, sorted by directory. Files, symlinks and directories with other names are skipped. */
export async function listLocalVolumes(
  host: Pick<Host, "files">,
  document: Document,
): Promise<Result<readonly LocalVolume[], AppError>> {
  const directory = volumesDirectory(document);
  if (directory === undefined) return ok([]);
  const mounted = await checkVolumesMounted(host, document, directory);
  return mounted.ok ? listVolumesIn(host, directory) : mounted;
}

/** Lists the volumes in a directory, without checking that its disk is mounted. */
export async function listVolumesIn(
  host: Pick<Host, "files">,
  directory: string,
): Promise<Result<readonly LocalVolume[], AppError>> {
  const failure = `failed to list the volumes in ${directory}`;
  const names = await host.files.list(directory);
  if (!names.ok) return names.error.code === "ENOENT" ? ok([]) : fail("volumes", failure, { cause: names.error });
  const volumes: LocalVolume[] = [];
  for (const volume of names.value.flatMap((name) => parseVolumeDirectory(`${directory}/${name}`) ?? [])) {
    const stat = await host.files.stat(volume.path, { noFollow: true });
    if (!stat.ok) return fail("volumes", failure, { cause: stat.error });
    if (stat.value?.kind === "directory") volumes.push(volume);
  }
  return ok(volumes);
}
