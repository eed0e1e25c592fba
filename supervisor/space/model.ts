/** Says whose data is where on a node, and therefore what an operator may delete. */
import { basename, dirname } from "node:path";
import type { SpaceConsumer } from "../../api/space.ts";
import { INCOMING_IMAGES_DIRECTORY, K0S_DATA_DIR, K0S_IMAGES_DIR } from "../../k0s/paths.ts";
import {
  BACKUP_STAGE_NAME,
  DELETED_VOLUMES_NAME,
  RESTORE_STAGING_NAME,
  formatClaimName,
  parseVolumeDirectory,
} from "../../k0s/volumes/model.ts";
import { parseBackupFileName } from "../../lib/archive/names.ts";
import {
  findInnermost,
  isAtOrBelow,
  PENDING_IMAGES_DIRECTORY,
  RESTORE_UPLOAD_DIRECTORY,
  UPGRADE_BUNDLE_DIRECTORY,
} from "../../lib/core/paths.ts";

/** The reserve is in k0s's directory so that it follows the datastore to a data disk, and so that a reset removes it. */
export const RESERVE_PATH = `${K0S_DATA_DIR}/corium-reserve`;
export const DATASTORE_DIRECTORIES = [`${K0S_DATA_DIR}/etcd`, `${K0S_DATA_DIR}/db`];
export const CONTAINERD_DIRECTORY = `${K0S_DATA_DIR}/containerd`;
export const POD_LOG_DIRECTORY = "/var/log/pods";
export const JOURNAL_DIRECTORY = "/var/log/journal";
/** The initramfs binds these to the directories of the same name in /var/corium. */
export const BOUND_DIRECTORIES = ["/srv", "/opt", "/mnt"];
/** /etc is in memory. So is /root, but kubectl's cache may fill that without harm. */
export const MEMORY_MOUNT_POINTS = ["/etc"];

/** A directory in which the document keeps volumes or backups. */
export interface DataDirectory {
  readonly use: "volumes" | "repositories" | "own-backups" | "received-backups";
  readonly path: string;
}

export type DataLayout = readonly DataDirectory[];

/** Backups and restores keep copies in these, beside the volumes and named directories. One may be the only copy. */
const NOTE_BY_STAGING_NAME: ReadonlyMap<string, string> = new Map([
  [BACKUP_STAGE_NAME, "a backup's temporary copy"],
  [RESTORE_STAGING_NAME, "a restore's temporary copy"],
]);

export const DELETED_DATA_NOTE = "the data of deleted claims";

type Kind = SpaceConsumer["kind"];

const withKind = (kind: Kind, paths: readonly string[]): readonly (readonly [string, Kind])[] =>
  paths.map((path) => [path, kind]);

const SYSTEM_STATE = "calico cni corium corium-log-upload dbus iscsi k0s kubelet nfs private systemd".split(" ");

const KIND_BY_DIRECTORY: ReadonlyMap<string, Kind> = new Map([
  ...withKind("system", ["/var/corium", "/opt/cni", ...SYSTEM_STATE.map((name) => `/var/lib/${name}`)]),
  ...withKind("images", [CONTAINERD_DIRECTORY, K0S_IMAGES_DIR, PENDING_IMAGES_DIRECTORY]),
  ...withKind("logs", [POD_LOG_DIRECTORY, JOURNAL_DIRECTORY, "/var/log/containers"]),
  ...withKind("datastore", DATASTORE_DIRECTORIES),
  ...withKind("reserve", [RESERVE_PATH]),
  ...withKind("backups", [
    "/var/lib/corium/backups",
    "/var/corium/backups",
    "/var/corium/asked-backups",
    "/var/corium/received-backups",
  ]),
  ...withKind("uploads", [UPGRADE_BUNDLE_DIRECTORY, RESTORE_UPLOAD_DIRECTORY, INCOMING_IMAGES_DIRECTORY]),
]);

const EMPTY_DIR_VOLUME = /^\/var\/lib\/(?:k0s\/)?kubelet\/pods\/[^/]+\/volumes\/kubernetes\.io~empty-dir\/[^/]/;

export const isInEmptyDir = (path: string): boolean => EMPTY_DIR_VOLUME.test(path);

export const isBelow = (path: string, directory: string): boolean => path !== directory && isAtOrBelow(path, directory);

/** Checks whether a directory holds data of several kinds, as /var/lib does. */
export const isMixedDirectory = (path: string): boolean =>
  [...KIND_BY_DIRECTORY.keys()].some((each) => isBelow(each, path));

function classifyFixedPath(path: string): Kind {
  if (isInEmptyDir(path)) return "volume";
  if (isMixedDirectory(path)) return "system";
  return KIND_BY_DIRECTORY.get(findInnermost(path, KIND_BY_DIRECTORY.keys()) ?? "") ?? "volume";
}

/** A backup destination may share its directory with other data, so only the names that backups use count. */
function isBackupPath(path: string, { use, path: directory }: DataDirectory): boolean {
  if (use === "volumes") return false;
  if (use === "repositories") return isAtOrBelow(path, directory) || path === dirname(directory);
  if (path === directory) return true;
  if (use === "received-backups") return path.startsWith(`${directory}/from-`);
  return dirname(path) === directory && parseBackupFileName(basename(path)) !== undefined;
}

/** Determines whose data a path holds. */
export function classifyPath(path: string, layout: DataLayout): Pick<SpaceConsumer, "kind" | "claim" | "note"> {
  if (!isMixedDirectory(path) && layout.some((directory) => isBackupPath(path, directory))) return { kind: "backups" };
  const kind = classifyFixedPath(path);
  if (kind !== "volume" || isInEmptyDir(path)) return { kind };
  // The first matching directory in the path wins, because a pod can create a directory with any name in its volume.
  for (const name of path.split("/")) {
    const note = NOTE_BY_STAGING_NAME.get(name);
    if (note !== undefined) return { kind: "system", note };
    if (name === DELETED_VOLUMES_NAME) return { kind, note: DELETED_DATA_NOTE };
    const volume = parseVolumeDirectory(name);
    if (volume !== undefined) return { kind, claim: formatClaimName(volume) };
  }
  return { kind };
}
