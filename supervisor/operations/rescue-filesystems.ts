/** Selects the filesystems that the rescue menu offers to check, and finds the reasons why one cannot be checked. */
import { SYSTEM_PARTITIONS } from "../../boot/layout.ts";
import { describeDisk } from "../../disks/describe.ts";
import type { Disk, DiskInventory, Partition } from "../../lib/core/disk.ts";
import type { BootFacts } from "../../lib/core/paths.ts";
import { getDiskInstallState } from "../../provision/install/ownership.ts";

interface FilesystemStatus {
  readonly device: string;
  readonly isMounted: boolean;
  readonly problem?: string;
}

/** The ext4 state or data partition of an installed system. */
export interface SystemFilesystem extends FilesystemStatus {
  readonly what: "state" | "data";
  readonly disk: string;
}

/** A filesystem that the node's document mounts from a disk, an array or an encrypted volume. */
export interface DocumentFilesystem extends FilesystemStatus {
  readonly what: "storage";
  readonly mountPoint: string;
  /** The name of its mount unit. */
  readonly unit: string;
  readonly type: "ext4" | "xfs";
}

export type RescueFilesystem = SystemFilesystem | DocumentFilesystem;

/**
 * When booted from disk, lists only the partitions of the booted system. From live media, lists those of every
 * installed disk.
 */
export function listSystemFilesystems(
  inventory: DiskInventory,
  boot: BootFacts,
  mounts: string,
): readonly SystemFilesystem[] {
  const own = boot.partUuids;
  const isOwn = ({ partUuid }: Partition): boolean =>
    own !== undefined && partUuid !== undefined && [own.state, own.data].includes(partUuid.toLowerCase());
  return inventory.disks
    .filter((disk) => (boot.mode === "live" ? getDiskInstallState(disk) === "installed" : disk.partitions.some(isOwn)))
    .flatMap((disk) =>
      disk.partitions.flatMap((partition) => {
        const role = SYSTEM_PARTITIONS.find(({ number }) => number === partition.number)?.role;
        if (role !== "state" && role !== "data") return [];
        if (boot.mode !== "live" && !isOwn(partition)) return [];
        const isMirrorMember = boot.mode !== "live" && boot.isMirrored === true;
        return [
          isMirrorMember
            ? describeMirrorMember(disk, partition, role)
            : describeFilesystem(disk, partition, role, mounts),
        ];
      }),
    );
}

/** Describes one member of a mounted array. The array was checked before it was mounted. */
const describeMirrorMember = (disk: Disk, { path }: Partition, what: "state" | "data"): SystemFilesystem => ({
  device: path,
  what,
  disk: describeDisk(disk),
  isMounted: true,
});

export const isMountedIn = (mounts: string, device: string): boolean =>
  mounts.split("\n").some((line) => line.startsWith(`${device} `));

function describeFilesystem(disk: Disk, { path }: Partition, what: "state" | "data", mounts: string): SystemFilesystem {
  const types = disk.signatures.filter(({ device }) => device === path).map(({ type }) => type);
  const isMounted = isMountedIn(mounts, path);
  const found = { device: path, what, disk: describeDisk(disk), isMounted };
  if (types.includes("crypto_LUKS"))
    return { ...found, problem: "encrypted; boot from this disk and select the rescue entry in its boot menu" };
  // Writing to a single member of a mirror would make it diverge from the other member.
  const problem = types.some((type) => type !== "ext4")
    ? `the partition holds ${types.join(", ")}; expected only ext4`
    : types.length === 0 && !isMounted
      ? "no filesystem found on the partition"
      : undefined;
  return { ...found, ...(problem === undefined ? {} : { problem }) };
}

/** udev links a UUID to any one of the devices that have it, so a repair could change a copy instead of the original. */
export function findDuplicateUuidProblem({ disks, arrays }: DiskInventory, uuid: string): string | undefined {
  const devices = new Set([
    ...disks.flatMap(({ signatures }) => signatures.filter((each) => each.uuid === uuid).map(({ device }) => device)),
    ...arrays.flatMap(({ filesystemUuid, path }) => (filesystemUuid === uuid ? (path ?? []) : [])),
  ]);
  return devices.size > 1
    ? `${[...devices].join(" and ")} have the same UUID; disconnect the copy and reboot`
    : undefined;
}
