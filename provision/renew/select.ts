/** Which installations a machine holds, which one is meant, and which of its disks count. Pure. */
import type { PartitionRole } from "../../boot/layout.ts";
import { PARTITIONS } from "../../boot/layout.ts";
import { arrayUuidOf, bare, MIRRORED_ROLES, twinOf } from "../../boot/uuids.ts";
import type { MirroredRole } from "../../boot/uuids.ts";
import { describeDisk, describeUser } from "../../disks/describe.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Disk, Inventory, Partition } from "../../lib/core/disk.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import { installationOf, standingOf } from "../install/standing.ts";
import type { Half, Installation } from "./model.ts";

const find = (disk: Disk, role: PartitionRole): Partition | undefined => {
  const kind = PARTITIONS.find((each) => each.role === role);
  return disk.partitions.find(({ number, label }) => number === kind?.number && label === kind.name);
};

/** A disk of an `Installation` has every partition. */
export function partitionOn(disk: Disk, role: PartitionRole): Partition & { readonly partUuid: string } {
  const found = find(disk, role);
  if (found?.partUuid === undefined) throw new Error(`${disk.path} without ${role}`);
  return { ...found, partUuid: found.partUuid.toLowerCase() };
}

const isInstalled = (disk: Disk): boolean =>
  standingOf(disk) === "installed" && PARTITIONS.every(({ role }) => find(disk, role)?.partUuid !== undefined);

/** The disks of a mirror belong together by the array of their state: a disk that replaced one has UUIDs of its own. */
export function findInstallations({ disks, arrays }: Inventory): readonly Installation[] {
  const arrayOf = (disk: Disk): string | undefined =>
    arrays.find(({ memberPaths }) => memberPaths.includes(partitionOn(disk, "state").path))?.uuid;
  const groups = Map.groupBy(disks.filter(isInstalled), (disk) => arrayOf(disk) ?? disk.path);
  return [...groups.values()].flatMap(([first, ...more]) => {
    if (first === undefined) return [];
    const stateArray = arrayOf(first);
    return [{ disks: [first, ...more], ...(stateArray !== undefined && { stateArray }) }];
  });
}

/** `recorded`: what the state says, for a mirror of which both disks were replaced. */
export function idOf({ disks, stateArray }: Installation, recorded?: string): string | undefined {
  if (stateArray === undefined) return installationOf(disks[0]);
  const candidates = disks.map(installationOf).flatMap((id) => [id, twinOf(id)]);
  return [...candidates, recorded].find((id) => id !== undefined && arrayUuidOf(id, "state") === stateArray);
}

export const describeDisks = (disks: readonly Disk[]): string => disks.map(describeDisk).join(" and ");

/** `name`: an installation id, or the serial, WWN or a link of one of its disks. Never a kernel name: those move. */
export function selectInstallation(all: readonly Installation[], name: string): Result<Installation, AppError> {
  const isCalled = ({ identity, links }: Disk): boolean => [identity.serial, identity.wwn, ...links].includes(name);
  const [found, ...more] = all.filter(
    (each) => name !== "" && (idOf(each) === bare(name) || each.disks.some(isCalled)),
  );
  if (found !== undefined && more.length === 0) return ok(found);
  if (all.length === 0) return fail("no-installation", "no installed Corium is found");
  const what = name === "" ? "none is named" : `'${name}' names ${found === undefined ? "none" : "several"}`;
  return fail("not-named", `of the installations in this machine ${what}`, {
    details: all.map((each) => `${idOf(each) ?? "unknown"} on ${describeDisks(each.disks)}`),
    hint: "give corium.renew= the id of one, or the serial of its disk",
  });
}

/** Partitions are written by their UUIDs, so these must be of one disk only. */
export function checkDisks({ disks, stateArray }: Installation, inventory: Inventory): Result<void, AppError> {
  for (const disk of disks) {
    const own = new Set(disk.partitions.map(({ partUuid }) => partUuid));
    const copy = inventory.disks.find(
      ({ path, partitions }) => path !== disk.path && partitions.some(({ partUuid }) => own.has(partUuid)),
    );
    if (copy !== undefined) {
      return fail("copy", `${describeDisks([disk, copy])} have the same partitions`, { hint: "take the copy out" });
    }
    const user = disk.users.find(({ isBusy }) => isBusy);
    if (user !== undefined)
      return fail("in-use", `disk ${describeDisk(disk)} is in use by ${describeUser(user, inventory)}`);
    // Written by itself, a half of a mirror would part from the other one, and nobody would know.
    const isHalf = inventory.arrays.some(({ memberPaths }) =>
      disk.partitions.some(({ path }) => memberPaths.includes(path)),
    );
    if (isHalf && stateArray === undefined)
      return fail("no-array", `disk ${describeDisk(disk)} is half of a mirror, but its state has no superblock`);
    if (disk.isReadOnly) return fail("read-only", `disk ${describeDisk(disk)} is read-only`);
  }
  return ok(undefined);
}

/** The disks that have the newest of every array. A role of which no disk has a superblock says nothing. */
export function currentDisks(halves: readonly Half[]): Result<readonly Disk[], AppError> {
  const current = halves.filter((half) => !MIRRORED_ROLES.some((role) => isBehind(half, halves, role)));
  if (current.length > 0) return ok(current.map(({ disk }) => disk));
  return fail(
    "mirror-parted",
    `none of ${describeDisks(halves.map(({ disk }) => disk))} has the newest of everything`,
    {
      hint: "each went on without the other; take out the one whose state is to be given up",
    },
  );
}

/** One event less is no sign of age: power may be lost between the superblocks of two members, and md lets that pass. */
function isBehind(half: Half, halves: readonly Half[], role: MirroredRole): boolean {
  const own = half.members[role];
  const others = halves.flatMap((each) => (each === half ? [] : (each.members[role] ?? [])));
  if (own === undefined) return others.length > 0;
  return own.isJoining || others.some((other) => !other.isJoining && (other.ranAlone || other.events > own.events + 1));
}
