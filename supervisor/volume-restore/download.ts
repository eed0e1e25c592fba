/** Downloads a snapshot without filling a filesystem that the datastore and other volumes may share. */
import { dirname } from "node:path";
import type { VolumeSnapshot } from "../../api/volume-restore.ts";
import { type AppError, appError } from "../../lib/core/app-error.ts";
import { err } from "../../lib/core/result.ts";
import { formatSize } from "../../lib/core/size.ts";
import { restoreSnapshot } from "../../restic/calls.ts";
import { runGuarded } from "../volume-backup/guard.ts";
import { type RepositoryDependencies, toStagePath } from "../volume-backup/model.ts";
import { type CopyAccess, openRepositoryByName } from "./catalog.ts";
import type { Download } from "./put-in-place.ts";

const MAX_MARGIN_BYTES = 256 * 1024 * 1024;

const noSpace = (reason: string): AppError =>
  appError("no-room", `not enough space: ${reason}`, {
    hint: "free some space or use a larger disk, then run the same command again",
  });

export function createDownload(ports: RepositoryDependencies, access: CopyAccess, snapshot: VolumeSnapshot): Download {
  const { host } = ports;
  const { id, sizeBytes, usedBytes } = snapshot;
  const path = snapshot.isStaged === true ? toStagePath(snapshot.path) : snapshot.path;
  return async (directory) => {
    const free = await host.large.freeBytes(dirname(directory));
    if (!free.ok) return free;
    const neededBytes = Math.min(usedBytes ?? 0, sizeBytes);
    if (free.value < neededBytes)
      return err(noSpace(`the copy needs ${formatSize(neededBytes)}, and ${formatSize(free.value)} is free`));
    const repository = await openRepositoryByName(ports, access, snapshot.repository);
    if (!repository.ok) return repository;
    const fitsInFull = sizeBytes <= free.value;
    // Older releases did not measure a volume, so only an attempt shows whether its copy fits.
    const isSparse = snapshot.isSparse === true || (usedBytes === undefined && !fitsInFull);
    const marginBytes = Math.min(MAX_MARGIN_BYTES, free.value / 50, (free.value - neededBytes) / 2);
    const findShortage = async (): Promise<AppError | undefined> => {
      const left = fitsInFull ? free : await host.large.freeBytes(dirname(directory));
      if (!left.ok) return left.error;
      return left.value < marginBytes ? noSpace(`the copy does not fit into ${formatSize(free.value)}`) : undefined;
    };
    return runGuarded(host.clock, findShortage, (isFull) => {
      const signal = AbortSignal.any([isFull, ports.signal ?? isFull]);
      return restoreSnapshot(host, { ...repository.value, signal }, { id, path, isSparse }, directory);
    });
  };
}
