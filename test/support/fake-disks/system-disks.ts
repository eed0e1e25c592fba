/** Sets up the partitions and arrays of an installed system, on one disk or two. */
import { SYSTEM_PARTITIONS, type PartitionRole } from "../../../boot/layout.ts";
import {
  derivePartitionUuids,
  deriveSecondDiskId,
  deriveSystemArrayUuid,
  MIRRORED_PARTITION_ROLES,
} from "../../../boot/uuids.ts";
import { SimulatedBlockLayer } from "./block-layer.ts";
import type { FakeBlockDevice, FakePartitionTable } from "./device.ts";
import { VolatileDisk } from "./volatile-disk.ts";

export const MIRROR_INSTALLATION_ID = "0123456789abcdef0123456789abcdef";
export const FAKE_SLOT_BYTES = 512 * 1024 * 1024;

export function createSystemTable(diskId: string, stateLabel?: string): FakePartitionTable {
  const uuids = derivePartitionUuids(diskId);
  const partitions = SYSTEM_PARTITIONS.map(({ role, number, name, typeGuid }) => ({
    number,
    startBytes: number * FAKE_SLOT_BYTES,
    sizeBytes: FAKE_SLOT_BYTES,
    type: typeGuid,
    uuid: uuids[role],
    name: role === "state" ? (stateLabel ?? name) : name,
  }));
  return { guid: diskId, partitions };
}

const TABLES = [MIRROR_INSTALLATION_ID, deriveSecondDiskId(MIRROR_INSTALLATION_ID)].map((id) => createSystemTable(id));
const ARRAYS = MIRRORED_PARTITION_ROLES.map(
  (role) => [role, deriveSystemArrayUuid(MIRROR_INSTALLATION_ID, role)] as const,
);

export function getSystemPartition(machine: SimulatedBlockLayer, disk: string, role: PartitionRole): FakeBlockDevice {
  const device = machine.find(`/dev/${disk}${SYSTEM_PARTITIONS.find((each) => each.role === role)?.number}`);
  if (device === undefined) throw new Error(`disk ${disk} has no ${role} partition`);
  return device;
}

export function createSystemDisks(isMirrored: boolean, firstArrayNumber = 120): SimulatedBlockLayer {
  const names = isMirrored ? ["vda", "vdb"] : ["vda"];
  const disks = names.map(
    (name, at) => new VolatileDisk(name, 6 * 1024 ** 3, { "0:pmbr": true, "0:table": TABLES[at] }),
  );
  const machine = new SimulatedBlockLayer(disks, names);
  for (const [name, uuid] of isMirrored ? ARRAYS : []) {
    const members = names.map((disk) => getSystemPartition(machine, disk, name));
    members.forEach((member, role) => member.put("md", { uuid, name, level: "raid1", role, devices: 2 }));
    const array = machine.assemble(uuid, members, firstArrayNumber + machine.arrays.length);
    // State and data are written from their first mount.
    if (array !== undefined) array.isAutoReadOnly = name !== "state" && name !== "data";
  }
  return machine;
}
