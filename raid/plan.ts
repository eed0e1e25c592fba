import type { RaidSpec } from "../config/document.ts";
import type { Disk, DiskInventory, MdArray } from "../lib/core/disk.ts";
import type { RaidAssembleStep, RaidConfigStep, RaidCreateStep, RaidMember } from "./model.ts";
import { renderArrayConfig } from "./render.ts";

export const formatRaidLevel = (level: number): string => `raid${level}`;

const toRaidMember = (disk: Disk): RaidMember => ({ path: disk.path, identity: disk.identity });

/** Finds the array with this UUID on the disks, even if it is incomplete. */
export const findArrayByUuid = (inventory: DiskInventory, uuid: string): MdArray | undefined =>
  inventory.arrays.find((array) => array.uuid === uuid);

/** Returns the disks that have no superblock of this array. */
export const listNonMemberDisks = (array: MdArray, disks: readonly Disk[]): readonly Disk[] =>
  disks.filter((disk) => !array.memberPaths.includes(disk.path));

/**
 * Finds an unrecorded array that can only be ours, because its name, level, exact member set and filesystem label all
 * match. Any weaker match is treated as foreign data.
 */
export const findAdoptableArray = (
  spec: RaidSpec,
  label: string,
  disks: readonly Disk[],
  inventory: DiskInventory,
): MdArray | undefined => findArrayByContent(spec, { type: spec.filesystem, label }, disks, inventory);

/** Finds an array by its name, level and exact member set, and by the type and label of its content. */
export function findArrayByContent(
  spec: RaidSpec,
  { type, label }: { readonly type: string; readonly label: string },
  disks: readonly Disk[],
  inventory: DiskInventory,
): MdArray | undefined {
  return inventory.arrays.find(
    (array) =>
      array.name === spec.name &&
      array.level === formatRaidLevel(spec.level) &&
      array.label === label &&
      (array.filesystemType ?? type) === type &&
      array.filesystemUuid !== undefined &&
      array.expectedMembers === spec.devices.length &&
      array.memberPaths.length === disks.length &&
      listNonMemberDisks(array, disks).length === 0,
  );
}

export function planRaidCreateStep(
  spec: RaidSpec,
  uuid: string,
  members: readonly Disk[],
  spares: readonly Disk[],
): RaidCreateStep {
  const extra = spares.length === 0 ? "" : ` and ${spares.length} ${spares.length === 1 ? "spare" : "spares"}`;
  return {
    kind: "raid:create",
    id: `raid:${spec.name}:create`,
    title: `create RAID ${spec.level} array ${spec.name} from ${members.length} disks${extra}`,
    name: spec.name,
    level: spec.level,
    uuid,
    members: members.map(toRaidMember),
    spares: spares.map(toRaidMember),
    destroys: [...members, ...spares].map((disk) => disk.identity),
  };
}

export function planRaidAssembleStep(name: string, uuid: string, disks: readonly Disk[]): RaidAssembleStep {
  return {
    kind: "raid:assemble",
    id: `raid:${name}:assemble`,
    title: `start array ${name}`,
    name,
    uuid,
    members: disks.map(toRaidMember),
  };
}

export function planRaidConfigStep(name: string, uuid: string, memberCount: number): RaidConfigStep {
  return {
    kind: "raid:config",
    id: `raid:${name}:config`,
    title: `configure array ${name} to start at boot`,
    files: [renderArrayConfig({ name, uuid, memberCount })],
  };
}
