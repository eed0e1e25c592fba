import { isAtOrBelow } from "../lib/core/paths.ts";

/** The directories used by k0s, its kubelet and its containers. k0s waits for any mount that overlaps one of them. */
const k0sPaths = [
  "/var/lib/k0s",
  "/var/lib/kubelet",
  "/var/log/pods",
  "/var/log/containers",
  "/opt/cni",
  "/etc/cni",
  "/etc/k0s",
  "/usr/libexec/k0s",
] as const;

/** Returns true if the mount point is at, below or above a k0s directory. */
export const overlapsK0sDirectory = (point: string): boolean =>
  k0sPaths.some((path) => isAtOrBelow(path, point) || isAtOrBelow(point, path));

/** Sorts parent mounts first and then by name, so that the order in the document does not matter. */
export const compareMountDepth = (a: string, b: string): number =>
  a.split("/").length - b.split("/").length || (a < b ? -1 : a > b ? 1 : 0);
