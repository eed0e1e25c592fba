/** Inventory disks of a mirrored system, for planner tests. */
import { PARTITIONS, planLayout } from "../../boot/layout.ts";
import { guidOf, partUuidsOf } from "../../boot/uuids.ts";
import type { Disk } from "../../lib/core/disk.ts";
import { blankDisk } from "./disks.ts";

const MIB = 1024 ** 2;
export const INSTALLATION = "0123456789abcdef0123456789abcdef";
export const DISK_BYTES = 32 * 1024 * MIB;
const planned = planLayout({
  diskSizeBytes: DISK_BYTES,
  sectorBytes: 512,
  rootImageBytes: 300 * MIB,
  diskGuid: guidOf(INSTALLATION),
  partUuids: partUuidsOf(INSTALLATION),
});
if (!planned.ok) throw new Error(planned.error.message);
export const layout = planned.value;

export const mirrorDisk = (serial: string, more: Partial<Disk> = {}): Disk =>
  blankDisk(`/dev/${serial}`, { serial, sizeBytes: DISK_BYTES }, more);

/** Creates a disk that the running system is installed on. */
export const systemDisk = (serial: string): Disk =>
  mirrorDisk(serial, {
    isSystemDisk: true,
    partitions: PARTITIONS.map(({ number, name, role }) => ({
      path: `/dev/${serial}${number}`,
      number,
      sizeBytes: layout.partitions.find((each) => each.role === role)?.sizeBytes ?? 0,
      partUuid: layout.partitions.find((each) => each.role === role)?.partUuid ?? "",
      label: name,
    })),
  });
