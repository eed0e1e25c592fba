/** Finds the pods' volumes in the kernel's mount table, which needs neither a kubelet nor an API server. */
import { resolve } from "node:path";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Files } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { decodeMountPoint } from "../../lib/core/mount-point.ts";
import { findInnermost, isAtOrBelow } from "../../lib/core/paths.ts";

export interface MountTableEntry {
  /** The filesystem's device number. Bind mounts share it. */
  readonly device: string;
  /** The directory of that filesystem which is mounted. It is "/" except for a bind mount. */
  readonly root: string;
  readonly point: string;
  readonly type: string;
}

export interface VolumeMount extends MountTableEntry {
  /** Undefined for a staging mount, which a driver shares among the node's pods. */
  readonly podUid: string | undefined;
  /** True for a raw block volume, whose mount point is a device file. */
  readonly isBlockDevice: boolean;
}

const MAX_MOUNT_TABLE_BYTES = 64 * 1024 * 1024;

// A pod can serve the built-in NFS and iSCSI volumes too, so they are treated like CSI volumes.
const POD_MOUNT = /\/kubelet\/pods\/([^/]+)\/volumes\/kubernetes\.io~(?:csi|nfs|iscsi)\//;
const BLOCK_MOUNT = /\/kubelet\/plugins\/kubernetes\.io\/csi\/volumeDevices\/(?:publish\/[^/]+|[^/]+\/dev)\/([^/]+)$/;
const STAGING_MOUNT = /\/kubelet\/plugins\/kubernetes\.io\/(?:csi|iscsi)\/(?!volumeDevices\/)/;
const SUBPATH_MOUNT = /\/kubelet\/pods\/([^/]+)\/volume-subpaths\//;

/** Reads the mounts, oldest first. This touches none of the filesystems, so a dead one cannot block it. */
export async function readMountTable(files: Files): Promise<Result<readonly MountTableEntry[], AppError>> {
  const text = await files.readText("/proc/self/mountinfo", { maxBytes: MAX_MOUNT_TABLE_BYTES });
  if (!text.ok) return fail("mounts", "failed to read the mount table", { cause: text.error });
  return ok(
    [...text.value.matchAll(/^\d+ \d+ (\S+) (\S+) (\S+) .*? - (\S+)/gm)].map(
      ([, device = "", root = "", point = "", type = ""]) => ({
        device,
        root: decodeMountPoint(root),
        point: decodeMountPoint(point),
        type,
      }),
    ),
  );
}

/** A directory within its filesystem, which is the same through every bind mount. */
type Location = Pick<MountTableEntry, "device" | "root">;

export const containsLocation = (outer: Location, inner: Location): boolean =>
  outer.device === inner.device && isAtOrBelow(inner.root, outer.root);

export function locatePath(table: readonly MountTableEntry[], path: string): Location {
  const points = table.map(({ point }) => point);
  const innermost = findInnermost(path, points) ?? "/";
  const { device = "", root = "/" } = table[points.lastIndexOf(innermost)] ?? {};
  return { device, root: resolve("/", `${root}/${path.slice(innermost.length)}`) };
}

/** Lists the mounts of volumes that a storage driver provides. A driver's tmpfs holds only secrets or sockets. */
export function listVolumeMounts(table: readonly MountTableEntry[]): readonly VolumeMount[] {
  const findPodUid = (pattern: RegExp, { point }: MountTableEntry): string | undefined => pattern.exec(point)?.[1];
  const users = new Set(table.flatMap((mount) => (mount.type === "tmpfs" ? [] : (findPodUid(POD_MOUNT, mount) ?? []))));
  return table.flatMap((mount): readonly VolumeMount[] => {
    const blockUser = findPodUid(BLOCK_MOUNT, mount);
    if (blockUser !== undefined) return [{ ...mount, podUid: blockUser, isBlockDevice: true }];
    const podUid = findPodUid(POD_MOUNT, mount) ?? findPodUid(SUBPATH_MOUNT, mount);
    const isVolume = podUid === undefined ? STAGING_MOUNT.test(mount.point) : users.has(podUid);
    return isVolume && mount.type !== "tmpfs" ? [{ ...mount, podUid, isBlockDevice: false }] : [];
  });
}
