/** Decides which volumes and named directories a reset erases, and whether a copy of them would survive it. */
import type { ErasedVolume } from "../../api/volume-backup.ts";
import { type LocalVolume, formatClaimName } from "../../k0s/volumes/model.ts";
import { type AppError, flattenError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";

export interface DirectoryOnDisk {
  readonly path: string;
  readonly isOnDataDisk: boolean;
}

export interface VolumesBeforeReset {
  /** The directory that holds the volumes. */
  readonly directory: DirectoryOnDisk;
  readonly listed: Result<readonly LocalVolume[], AppError>;
  /** The data of deleted claims in that directory. It is named in the plan, but gets no safety copy. */
  readonly deleted?: readonly { readonly name: string; readonly path: string }[];
  /** The entries of `backup.volumes.directories` that may have data. */
  readonly named: readonly DirectoryOnDisk[];
  /** Present if the copies are stored on this machine. */
  readonly destination?: DirectoryOnDisk | undefined;
}

interface ResetScope {
  readonly isWipingDisks: boolean;
  readonly isWipingVolumes: boolean;
  readonly isFormattingSystem: boolean;
  readonly isClone: boolean;
}

export interface VolumesAfterReset {
  readonly erasedVolumes: readonly ErasedVolume[];
  /** Lines for the sections of the plan. */
  readonly erased: readonly string[];
  readonly kept: readonly string[];
}

export function planVolumesAfterReset(volumes: VolumesBeforeReset | undefined, reset: ResetScope): VolumesAfterReset {
  if (volumes === undefined) return { erasedVolumes: [], erased: [], kept: [] };
  const { directory, listed, destination, deleted = [] } = volumes;
  const isDiskErased = ({ isOnDataDisk }: DirectoryOnDisk): boolean =>
    isOnDataDisk ? reset.isWipingDisks : reset.isFormattingSystem;
  const obstacle = reset.isClone
    ? "a clone must not write to the backups of the original machine"
    : destination && isDiskErased(destination)
      ? `the reset also erases its backup destination, ${destination.path}`
      : undefined;
  const toErased = (name: string, path: string): ErasedVolume => ({ name, path, ...(obstacle && { obstacle }) });
  const named = volumes.named.filter(isDiskErased).map(({ path }) => toErased(path, path));
  const namedLines = named.map(({ path }) => `the data of the named directory ${path}`);
  const lines = listed.ok
    ? [
        ...listed.value.map((volume) => `the data of volume claim ${formatClaimName(volume)}, in ${volume.path}`),
        ...deleted.map(({ name, path }) => `the data of the deleted claim ${name}, in ${path}`),
      ]
    : [
        `the data of all volume claims in ${directory.path}; they cannot be named: ${flattenError(listed.error).message}`,
      ];
  if (!isDiskErased(directory) && (directory.isOnDataDisk || !reset.isWipingVolumes)) {
    const flag = directory.isOnDataDisk ? "--wipe-disks" : "--wipe-volumes";
    const kept = lines.map((line) => `on this machine only: ${line}; \`cctl reset ${flag}\` erases it`);
    return { erasedVolumes: named, erased: namedLines, kept };
  }
  const claims = listed.ok
    ? listed.value.map((volume) => toErased(formatClaimName(volume), volume.path))
    : [{ name: `the claims in ${directory.path}`, obstacle: flattenError(listed.error).message }];
  const condition = directory.isOnDataDisk && !listed.ok ? "if their disk is connected: " : "";
  return {
    erasedVolumes: [...claims, ...named],
    erased: [...lines.map((line) => `${condition}${line}`), ...namedLines],
    kept: [],
  };
}
