/** Inventory disks of a mirrored system, for planner tests. */
import { SYSTEM_PARTITIONS, planDiskLayout } from "../../boot/layout.ts";
import { formatHexAsGuid, derivePartitionUuids } from "../../boot/uuids.ts";
import type { Disk } from "../../lib/core/disk.ts";
import { blankDisk } from "./disks.ts";

const MIB = 1024 ** 2;
export const TEST_INSTALLATION_ID = "0123456789abcdef0123456789abcdef";
export const MIRROR_DISK_BYTES = 32 * 1024 * MIB;
const planned = planDiskLayout({
  diskSizeBytes: MIRROR_DISK_BYTES,
  sectorBytes: 512,
  rootImageBytes: 300 * MIB,
  diskGuid: formatHexAsGuid(TEST_INSTALLATION_ID),
  partUuids: derivePartitionUuids(TEST_INSTALLATION_ID),
});
if (!planned.ok) throw new Error(planned.error.message);
export const mirrorDiskLayout = planned.value;

export const blankMirrorDisk = (serial: string, more: Partial<Disk> = {}): Disk =>
  blankDisk(`/dev/${serial}`, { serial, sizeBytes: MIRROR_DISK_BYTES }, more);

/** Creates a disk that the running system is installed on. */
export const installedMirrorDisk = (serial: string): Disk =>
  blankMirrorDisk(serial, {
    isSystemDisk: true,
    partitions: SYSTEM_PARTITIONS.map(({ number, name, role }) => ({
      path: `/dev/${serial}${number}`,
      number,
      sizeBytes: mirrorDiskLayout.partitions.find((each) => each.role === role)?.sizeBytes ?? 0,
      partUuid: mirrorDiskLayout.partitions.find((each) => each.role === role)?.partUuid ?? "",
      label: name,
    })),
  });
