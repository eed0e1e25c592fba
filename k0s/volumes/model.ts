/**
 * Describes the volumes of the default StorageClass. Each is the directory `PATH/VOLUME_NAMESPACE_CLAIM`, so a node can
 * name its claims without Kubernetes.
 */
import type { Document } from "../../config/document.ts";
import { listDocumentMountPoints } from "../../config/storage/mount-points.ts";
import { isAtOrBelow } from "../../lib/core/paths.ts";

export const VOLUMES_STORAGE_CLASS = "corium-local";
/** This differs from upstream's name, so that a cluster can also run its own local-path-provisioner. */
export const VOLUMES_PROVISIONER = "corium/local-path";

export const PROVISIONER_NAMESPACE = "corium-volumes";

export interface LocalVolume {
  /** The name of the PersistentVolume. */
  readonly volume: string;
  readonly namespace: string;
  /** The name of the PersistentVolumeClaim. */
  readonly claim: string;
  /** The absolute path of the volume's directory. */
  readonly path: string;
}

/** Returns the directory that holds the volumes, or undefined if the document has no `volumes` block. */
export const volumesDirectory = (document: Document): string | undefined => document.volumes?.path;

/** Returns the declared mount points at or above the volumes' directory, outermost first. */
export function listVolumesMountPoints(document: Document): readonly string[] {
  const directory = volumesDirectory(document);
  if (directory === undefined) return [];
  return listDocumentMountPoints(document)
    .filter((point) => isAtOrBelow(directory, point))
    .toSorted();
}

/** No Kubernetes name contains an underscore, and the provisioner names every volume `pvc-UID`. */
const VOLUME_DIRECTORY = /(?:^|\/)(pvc-[a-z0-9-]+)_([a-z0-9][a-z0-9-]*)_([a-z0-9][a-z0-9.-]*)$/;

/** Returns the volume that a directory holds, or undefined if the provisioner would not have chosen its name. */
export function parseVolumeDirectory(path: string): LocalVolume | undefined {
  const [, volume, namespace, claim] = VOLUME_DIRECTORY.exec(path) ?? [];
  if (volume === undefined || namespace === undefined || claim === undefined) return undefined;
  return { volume, namespace, claim, path };
}

export const formatClaimName = ({ namespace, claim }: Pick<LocalVolume, "namespace" | "claim">): string =>
  `${namespace}/${claim}`;

/** The provisioner's helper pod mounts the parent of all volumes, but changes only the volume in its own name. */
export function isHelperOfOtherVolume(namespace: string, pod: string, path: string): boolean {
  const volume = /^helper-(?:pod-)?(?:create|delete)-(pvc-.+)$/.exec(pod)?.[1];
  return namespace === PROVISIONER_NAMESPACE && volume !== undefined && volume !== parseVolumeDirectory(path)?.volume;
}

/** Backups and restores keep their temporary copies in directories with these names, beside the volumes. */
export const BACKUP_STAGE_NAME = ".corium-stage";
export const RESTORE_STAGING_NAME = ".corium-restore";
/** This directory beside the volumes keeps the data of deleted claims. */
export const DELETED_VOLUMES_NAME = ".corium-deleted";
/** This directory beside the volumes records which copy each of them continues. */
export const DATA_ORIGIN_NAME = ".corium-origin";
