/**
 * Pure functions that find the installations in a machine, select the requested one and determine which of its disks
 * are up to date.
 */
import type { PartitionRole } from "../../boot/layout.ts";
import { SYSTEM_PARTITIONS } from "../../boot/layout.ts";
import {
  deriveSystemArrayUuid,
  stripUuidDashes,
  MIRRORED_PARTITION_ROLES,
  deriveSecondDiskId,
} from "../../boot/uuids.ts";
import type { MirroredPartitionRole } from "../../boot/uuids.ts";
import { describeDisk, describeDiskUser } from "../../disks/describe.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Disk, DiskInventory, Partition } from "../../lib/core/disk.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import { getDiskInstallationId, getDiskInstallState } from "../install/ownership.ts";
import type { DiskWithRaidMembers, InstalledSystemDisks } from "./model.ts";

const findPartition = (disk: Disk, role: PartitionRole): Partition | undefined => {
  const kind = SYSTEM_PARTITIONS.find((each) => each.role === role);
  return disk.partitions.find(({ number, label }) => number === kind?.number && label === kind.name);
};

/** Returns a partition of an installed disk, which always has all partitions. */
export function getSystemPartition(disk: Disk, role: PartitionRole): Partition & { readonly partUuid: string } {
  const found = findPartition(disk, role);
  if (found?.partUuid === undefined) throw new Error(`${disk.path} has no ${role} partition`);
  return { ...found, partUuid: found.partUuid.toLowerCase() };
}

const isInstalled = (disk: Disk): boolean =>
  getDiskInstallState(disk) === "installed" &&
  SYSTEM_PARTITIONS.every(({ role }) => findPartition(disk, role)?.partUuid !== undefined);

/**
 * Groups disks into installations. The disks of a mirror are matched by their state array, because a replacement disk
 * has its own UUIDs.
 */
export function findInstallations({ disks, arrays }: DiskInventory): readonly InstalledSystemDisks[] {
  const arrayOf = (disk: Disk): string | undefined =>
    arrays.find(({ memberPaths }) => memberPaths.includes(getSystemPartition(disk, "state").path))?.uuid;
  const groups = Map.groupBy(disks.filter(isInstalled), (disk) => arrayOf(disk) ?? disk.path);
  return [...groups.values()].flatMap(([first, ...more]) => {
    if (first === undefined) return [];
    const stateArray = arrayOf(first);
    return [{ disks: [first, ...more], ...(stateArray !== undefined && { stateArray }) }];
  });
}

/**
 * Returns an installation's id. `recorded` is the id from the state partition, which is needed if both disks of a
 * mirror were replaced.
 */
export function findInstallationId({ disks, stateArray }: InstalledSystemDisks, recorded?: string): string | undefined {
  if (stateArray === undefined) return getDiskInstallationId(disks[0]);
  const candidates = disks.map(getDiskInstallationId).flatMap((id) => [id, deriveSecondDiskId(id)]);
  return [...candidates, recorded].find((id) => id !== undefined && deriveSystemArrayUuid(id, "state") === stateArray);
}

export const formatDiskList = (disks: readonly Disk[]): string => disks.map(describeDisk).join(" and ");

/**
 * Selects an installation by its id, or by the serial, WWN or a link of one of its disks. Kernel names are not
 * accepted, because they change.
 */
export function selectInstallation(
  all: readonly InstalledSystemDisks[],
  name: string,
): Result<InstalledSystemDisks, AppError> {
  const matchesName = ({ identity, links }: Disk): boolean => [identity.serial, identity.wwn, ...links].includes(name);
  const [found, ...more] = all.filter(
    (each) => name !== "" && (findInstallationId(each) === stripUuidDashes(name) || each.disks.some(matchesName)),
  );
  if (found !== undefined && more.length === 0) return ok(found);
  if (all.length === 0) return fail("no-installation", "no Corium installation was found on this machine");
  const problem =
    name === ""
      ? "no installation was specified"
      : `'${name}' matches ${found === undefined ? "no installation" : "several installations"} on this machine`;
  return fail("not-named", problem, {
    details: all.map((each) => `${findInstallationId(each) ?? "unknown"} on ${formatDiskList(each.disks)}`),
    hint: "set corium.renew= to an installation ID, or to the serial of one of its disks",
  });
}

/**
 * Checks that the disks are safe to write. Partitions are addressed by UUID, so no other disk may have the same UUIDs.
 */
export function checkDisksSafeToRenew(
  { disks, stateArray }: InstalledSystemDisks,
  inventory: DiskInventory,
): Result<void, AppError> {
  for (const disk of disks) {
    const partUuids = new Set(disk.partitions.map(({ partUuid }) => partUuid));
    const copy = inventory.disks.find(
      ({ path, partitions }) => path !== disk.path && partitions.some(({ partUuid }) => partUuids.has(partUuid)),
    );
    if (copy !== undefined) {
      return fail(
        "copy",
        `${formatDiskList([disk, copy])} have the same partition UUIDs, so one is a copy of the other`,
        { hint: "disconnect the cloned disk" },
      );
    }
    const user = disk.users.find(({ isBusy }) => isBusy);
    if (user !== undefined)
      return fail("in-use", `disk ${describeDisk(disk)} is in use by ${describeDiskUser(user, inventory)}`);
    // Writing one half of a mirror directly would make it diverge from the other without anyone noticing.
    const isMirrorMember = inventory.arrays.some(({ memberPaths }) =>
      disk.partitions.some(({ path }) => memberPaths.includes(path)),
    );
    if (isMirrorMember && stateArray === undefined)
      return fail(
        "no-array",
        `disk ${describeDisk(disk)} is part of a mirror, but its state partition has no RAID superblock`,
      );
    if (disk.isReadOnly) return fail("read-only", `disk ${describeDisk(disk)} is read-only`);
  }
  return ok(undefined);
}

/**
 * Returns the disks that have the newest copy of every array. An array for which no disk has a superblock is ignored.
 */
export function selectUpToDateDisks(halves: readonly DiskWithRaidMembers[]): Result<readonly Disk[], AppError> {
  const current = halves.filter((half) => !MIRRORED_PARTITION_ROLES.some((role) => isBehind(half, halves, role)));
  if (current.length > 0) return ok(current.map(({ disk }) => disk));
  return fail(
    "mirror-parted",
    `the mirror has diverged: none of ${formatDiskList(halves.map(({ disk }) => disk))} has the newest copy of every array`,
    {
      hint: "each disk ran without the other; physically remove the disk whose changes you want to discard",
    },
  );
}

/**
 * A difference of one event does not make a member stale. Power may be lost between the superblock updates of two
 * members, and md tolerates that.
 */
function isBehind(
  half: DiskWithRaidMembers,
  halves: readonly DiskWithRaidMembers[],
  role: MirroredPartitionRole,
): boolean {
  const member = half.members[role];
  const others = halves.flatMap((each) => (each === half ? [] : (each.members[role] ?? [])));
  if (member === undefined) return others.length > 0;
  return (
    member.isJoining || others.some((other) => !other.isJoining && (other.ranAlone || other.events > member.events + 1))
  );
}
