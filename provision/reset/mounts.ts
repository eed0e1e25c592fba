/** Determines what to unmount before anything is deleted, because `k0s reset` deletes across mount points. */
import { K0S_DATA_DIR } from "../../k0s/paths.ts";
import { decodeMountPoint } from "../../lib/core/mount-point.ts";
import { isAtOrBelow } from "../../lib/core/paths.ts";

/** The directories in which k0s, its kubelet and its containers mount filesystems, and which `k0s reset` deletes. */
export const K0S_MOUNT_DIRECTORIES = ["/run/k0s", K0S_DATA_DIR, "/var/lib/kubelet"] as const;

/** A mount unit that this node's document created. */
export interface DocumentMountUnit {
  readonly unit: string;
  readonly point: string;
}

/** Parses the mount points from `/proc/self/mounts`, in mount order. */
export const parseMountPoints = (mounts: string): readonly string[] =>
  mounts
    .split("\n")
    .filter((line) => line !== "")
    .map((line) => decodeMountPoint(line.split(" ")[1] ?? ""));

/**
 * Lists the mounts at or below k0s's directories and the document's mount points, newest first, so that a covered mount
 * is unmounted last.
 */
export function listMountPointsToUnmount(mounts: string, units: readonly DocumentMountUnit[]): readonly string[] {
  const directories = [...K0S_MOUNT_DIRECTORIES, ...units.map(({ point }) => point)];
  return parseMountPoints(mounts)
    .filter((point) => directories.some((directory) => isAtOrBelow(point, directory)))
    .toReversed();
}

/** Parses `Where=` from a mount unit. Returns undefined for any other unit. */
export function parseMountUnit(unit: string, text: string): DocumentMountUnit | undefined {
  if (!unit.endsWith(".mount")) return undefined;
  const point = /^Where=(\/.*)$/m.exec(text)?.[1]?.trim();
  return point === undefined ? undefined : { unit, point };
}
