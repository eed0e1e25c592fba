/** Pure functions that build the state of the system mirror from sysfs and lsblk output. */
import type { LsblkDevice } from "../../disks/model.ts";
import { listDiskAndPartitions, findPhysicalDisks } from "../../disks/inventory.ts";
import { SYSTEM_PARTITIONS } from "../layout.ts";
import type { MirroredPartitionRole } from "../uuids.ts";
import { deriveSystemArrayUuid, stripUuidDashes, MIRRORED_PARTITION_ROLES } from "../uuids.ts";
import type { MirrorMemberState, SystemMirror, MirrorArray, MirrorDisk } from "./model.ts";
import { MIRROR_DISK_COUNT } from "./model.ts";

/** Strips separators from a UUID, because sysfs (`md/uuid`) writes dashes where mdadm writes colons. */
const uuidDigits = (uuid: string): string => stripUuidDashes(uuid.replaceAll(":", "").trim());

/** Returns the role of the array with this UUID, or undefined if it does not belong to this installation. */
export const findSystemArrayRole = (installation: string, uuid: string): MirroredPartitionRole | undefined =>
  MIRRORED_PARTITION_ROLES.find((role) => uuidDigits(deriveSystemArrayUuid(installation, role)) === uuidDigits(uuid));

/**
 * Parses `md/dev-NAME/state`, a comma-separated list of flags. `in_sync` is absent while the member is being rebuilt.
 */
export function parseMirrorMemberState(text: string, isDevicePresent: boolean): MirrorMemberState {
  const words = text.trim().split(",");
  if (!isDevicePresent) return "gone";
  if (words.includes("faulty")) return "faulty";
  return words.includes("in_sync") ? "in-sync" : "joining";
}

export const partitionNumberForRole = (role: MirroredPartitionRole): number =>
  SYSTEM_PARTITIONS.find((each) => each.role === role)?.number ?? 0;

const BIOS_NUMBER = SYSTEM_PARTITIONS.find(({ role }) => role === "bios")?.number ?? 1;
const ESP_NUMBER = SYSTEM_PARTITIONS.find(({ role }) => role === "esp")?.number ?? 2;

/**
 * Checks that every partition has its expected name. The state partition is exempt, because it may still have the name
 * that marks an unfinished installation (install/table.ts).
 */
const hasCoriumPartitionTable = (diskNode: LsblkDevice): boolean =>
  SYSTEM_PARTITIONS.every(({ role, number, name }) =>
    listDiskAndPartitions(diskNode).some(
      (node) => node.partitionNumber === number && (role === "state" || node.partLabel === name),
    ),
  );

export function toSystemMirrorStatus(arrays: readonly MirrorArray[], tree: readonly LsblkDevice[]): SystemMirror {
  const disks = findPhysicalDisks({ tree, diskTypes: ["disk"] })
    .filter(({ top: diskNode }) => hasCoriumPartitionTable(diskNode))
    .map(({ top: diskNode }) => toDisk(diskNode, arrays));
  return { arrays, disks };
}

function toDisk(diskNode: LsblkDevice, arrays: readonly MirrorArray[]): MirrorDisk {
  const nodes = listDiskAndPartitions(diskNode).slice(1);
  const memberStateOf = (role: MirroredPartitionRole): MirrorMemberState | undefined => {
    const name = nodes.find((node) => node.partitionNumber === partitionNumberForRole(role))?.kernelName;
    return arrays.find((array) => array.role === role)?.members.find((member) => member.kernelName === name)?.state;
  };
  return {
    path: diskNode.path,
    partitions: new Map(nodes.map((node) => [node.partitionNumber ?? 0, node.path])),
    espPartUuid: nodes.find((node) => node.partitionNumber === ESP_NUMBER)?.partUuid ?? "",
    sectorBytes: diskNode.logicalSectorBytes,
    isInSync: MIRRORED_PARTITION_ROLES.every((role) => memberStateOf(role) === "in-sync"),
    missingRoles: MIRRORED_PARTITION_ROLES.filter((role) => memberStateOf(role) === undefined),
  };
}

/**
 * Detects "Array State : A." in a member's `mdadm --examine` output. Such a member ran without its peer, so its data
 * has diverged and is not merely out of date.
 */
export const hasRaidMemberRunAlone = (examineOutput: string): boolean =>
  /^\s*Array State : [A-Z]*\./m.test(examineOutput);

/**
 * Returns the ESPs that may be written, which are those on fully synced disks. The device paths are valid for this boot
 * only.
 */
export const listInSyncEspPaths = ({ disks }: SystemMirror): readonly string[] =>
  disks.filter(({ isInSync }) => isInSync).map(getEspPath);

/** Returns the device path of a disk's ESP, such as `/dev/vda2`. */
export const getEspPath = ({ partitions }: MirrorDisk): string => partitions.get(ESP_NUMBER) ?? "";

/** Returns the device path of a disk's BIOS boot partition, such as `/dev/vda1`. */
export const getBiosBootPath = ({ partitions }: MirrorDisk): string => partitions.get(BIOS_NUMBER) ?? "";

/** Returns the device path of a disk's state partition, such as `/dev/vda7`. */
export const getStatePartitionPath = ({ partitions }: MirrorDisk): string =>
  partitions.get(partitionNumberForRole("state")) ?? "";

/** Returns true if two disks each hold a fully synced member of every system array. */
export const isMirrorFullySynced = ({ disks }: SystemMirror): boolean =>
  disks.filter(({ isInSync }) => isInSync).length >= MIRROR_DISK_COUNT;
