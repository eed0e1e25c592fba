/** Lists the volumes of all nodes as Kubernetes knows them. Runs on a controller. */
import type { AppError } from "../../lib/core/app-error.ts";
import { isAtOrBelow } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { type LocalVolume, parseVolumeDirectory } from "./model.ts";
import { type NodeVolume, listPersistentVolumes, locatePersistentVolume } from "./persistent-volumes.ts";

/** Returns the PersistentVolumes in `directory`, including those that the provisioner has yet to delete. */
export async function readClusterVolumes(
  host: Pick<Host, "exec">,
  directory: string,
): Promise<Result<readonly (LocalVolume & NodeVolume)[], AppError>> {
  const listed = await listPersistentVolumes(host);
  if (!listed.ok) return listed;
  return ok(
    listed.value
      .flatMap((volume) => locatePersistentVolume(volume) ?? [])
      .flatMap(({ path, node }) => {
        const volume = parseVolumeDirectory(path);
        return volume !== undefined && isAtOrBelow(path, directory) ? { ...volume, node } : [];
      }),
  );
}
