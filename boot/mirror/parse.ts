/** Pure functions that build the state of the system mirror from sysfs and lsblk output. */
import type { BlockNode } from "../../disks/model.ts";
import { contentNodes, physicalDisks } from "../../disks/inventory.ts";
import { PARTITIONS } from "../layout.ts";
import type { MirroredRole } from "../uuids.ts";
import { arrayUuidOf, bare, MIRRORED_ROLES } from "../uuids.ts";
import type { MemberState, Mirror, MirrorArray, MirrorDisk } from "./model.ts";
import { MIRROR_WIDTH } from "./model.ts";

/** Strips separators from a UUID, because sysfs (`md/uuid`) writes dashes where mdadm writes colons. */
const uuidDigits = (uuid: string): string => bare(uuid.replaceAll(":", "").trim());

/** Returns the role of the array with this UUID, or undefined if it does not belong to this installation. */
export const roleOfArray = (installation: string, uuid: string): MirroredRole | undefined =>
  MIRRORED_ROLES.find((role) => uuidDigits(arrayUuidOf(installation, role)) === uuidDigits(uuid));

/**
 * Parses `md/dev-NAME/state`, a comma-separated list of flags. `in_sync` is absent while the member is being rebuilt.
 */
export function memberState(text: string, isDevicePresent: boolean): MemberState {
  const words = text.trim().split(",");
  if (!isDevicePresent) return "gone";
  if (words.includes("faulty")) return "faulty";
  return words.includes("in_sync") ? "in-sync" : "joining";
}

export const numberOf = (role: MirroredRole): number => PARTITIONS.find((each) => each.role === role)?.number ?? 0;

const ESP_NUMBER = PARTITIONS.find(({ role }) => role === "esp")?.number ?? 2;

/**
 * Checks that every partition has its expected name. The state partition is exempt, because it may still have the name
 * that marks an unfinished installation (install/table.ts).
 */
const hasCoriumPartitionTable = (diskNode: BlockNode): boolean =>
  PARTITIONS.every(({ role, number, name }) =>
    contentNodes(diskNode).some(
      (node) => node.partitionNumber === number && (role === "state" || node.partLabel === name),
    ),
  );

export function buildMirror(arrays: readonly MirrorArray[], tree: readonly BlockNode[]): Mirror {
  const disks = physicalDisks({ tree, diskTypes: ["disk"] })
    .filter(({ top: diskNode }) => hasCoriumPartitionTable(diskNode))
    .map(({ top: diskNode }) => toDisk(diskNode, arrays));
  return { arrays, disks };
}

function toDisk(diskNode: BlockNode, arrays: readonly MirrorArray[]): MirrorDisk {
  const nodes = contentNodes(diskNode).slice(1);
  const memberStateOf = (role: MirroredRole): MemberState | undefined => {
    const name = nodes.find((node) => node.partitionNumber === numberOf(role))?.kernelName;
    return arrays.find((array) => array.role === role)?.members.find((member) => member.kernelName === name)?.state;
  };
  return {
    path: diskNode.path,
    partitions: new Map(nodes.map((node) => [node.partitionNumber ?? 0, node.path])),
    espPartUuid: nodes.find((node) => node.partitionNumber === ESP_NUMBER)?.partUuid ?? "",
    sectorBytes: diskNode.logicalSectorBytes,
    isInSync: MIRRORED_ROLES.every((role) => memberStateOf(role) === "in-sync"),
    lacking: MIRRORED_ROLES.filter((role) => memberStateOf(role) === undefined),
  };
}

/**
 * Detects "Array State : A." in a member's `mdadm --examine` output. Such a member ran without its peer, so its data
 * has diverged and is not merely out of date.
 */
export const ranAlone = (examineOutput: string): boolean => /^\s*Array State : [A-Z]*\./m.test(examineOutput);

/**
 * Returns the ESPs that may be written, which are those on fully synced disks. The device paths are valid for this boot
 * only.
 */
export const espsInSync = ({ disks }: Mirror): readonly string[] => disks.filter(({ isInSync }) => isInSync).map(espOf);

/** Returns the device path of a disk's ESP, such as `/dev/vda2`. */
export const espOf = ({ partitions }: MirrorDisk): string => partitions.get(ESP_NUMBER) ?? "";

/** Returns the device path of a disk's state partition, such as `/dev/vda7`. */
export const stateOf = ({ partitions }: MirrorDisk): string => partitions.get(numberOf("state")) ?? "";

/** Returns true if two disks each hold a fully synced member of every system array. */
export const isWhole = ({ disks }: Mirror): boolean => disks.filter(({ isInSync }) => isInSync).length >= MIRROR_WIDTH;
