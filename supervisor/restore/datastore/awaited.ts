/** Tells how far the restore has got that a machine was told to wait for. */
import type { AwaitedRestore } from "../../../api/restore.ts";
import type { NodeAnswer } from "../../../api/wire.ts";
import { readAwaitedBackup } from "../../../state/awaited.ts";
import { readRestoreRecord } from "../../../state/restored.ts";
import { type FirstBootRestoreDependencies, stagedArchiveInfoPath } from "./first-boot.ts";
import { readDatastoreDecision } from "../../../state/first-boot-datastore.ts";

type Ports = Pick<FirstBootRestoreDependencies, "host" | "paths" | "state">;

export const AWAITED_BACKUP_MESSAGE = "waiting for the upload of the backup to restore";

/** The key of an uploaded backup is only in memory, so the backup is missing again after a reboot, until it is unpacked. */
export async function isAwaitedBackupMissing({ host, paths, state }: Ports): Promise<boolean> {
  if (readAwaitedBackup(state.meta) === undefined) return false;
  const isUnpacked = readRestoreRecord(state.meta)?.firstBoot?.isUnpacked;
  if (isUnpacked !== false) return isUnpacked === undefined;
  const staged = await host.files.stat(stagedArchiveInfoPath(paths));
  return !staged.ok || staged.value === null;
}

/** `setup` is undefined for a node in service. */
export async function readAwaitedRestore(
  ports: Ports,
  setup: NodeAnswer["setup"],
): Promise<AwaitedRestore | undefined> {
  const { meta } = ports.state;
  const awaited = readAwaitedBackup(meta);
  // The node has joined a cluster instead, or has been restored again since.
  if (awaited === undefined || (setup === undefined && readRestoreRecord(meta)?.firstBoot === undefined))
    return undefined;
  const isUploadDue = setup?.message === AWAITED_BACKUP_MESSAGE && (await isAwaitedBackupMissing(ports));
  const usesDisk = readDatastoreDecision(meta)?.outcome === "kept";
  return {
    backup: awaited.name,
    clusterID: awaited.clusterId,
    ...(usesDisk && { usesDisk }),
    ...(isUploadDue && { isUploadDue }),
  };
}
