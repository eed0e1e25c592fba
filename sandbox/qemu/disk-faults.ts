/** Breaks a disk of a running VM. */
import { qemuDiskDeviceId } from "./argv.ts";
import type { VmDiskOptions } from "./options.ts";
import type { QmpClient } from "./qmp.ts";

/** A `failing` disk responds to every read, write and flush with an I/O error. A `hanging` disk never responds. */
export type DiskFault = "failing" | "hanging";

const EIO = 5;

/** Puts a block node that injects errors between the disk's image format and its file. */
async function failRequests(qmp: QmpClient, disk: VmDiskOptions, index: number): Promise<void> {
  const common = { discard: "unmap", "read-only": disk.isReadOnly === true };
  const file = `failing${index}`;
  // A rule for the event `none` is active from the start.
  const rules = { "inject-error": [{ event: "none", errno: EIO }] };
  await qmp.execute("blockdev-add", {
    driver: "blkdebug",
    "node-name": file,
    image: `file${index}`,
    ...rules,
    ...common,
  });
  await qmp.execute("blockdev-reopen", {
    options: [{ driver: disk.format ?? "raw", "node-name": `img${index}`, file, ...common }],
  });
}

/** Limits the disk to one byte per second, and uses up the next twelve days of that with one read. */
async function stallRequests(qmp: QmpClient, disk: VmDiskOptions, index: number): Promise<void> {
  const id = `${qemuDiskDeviceId(index)}${(disk.bus ?? "virtio") === "virtio" ? "/virtio-backend" : ""}`;
  await qmp.execute("block_set_io_throttle", { id, bps: 1, bps_rd: 0, bps_wr: 0, iops: 0, iops_rd: 0, iops_wr: 0 });
  await qmp.monitor(`qemu-io -d ${id} "read -q 0 1M"`);
}

export const injectDiskFault = (qmp: QmpClient, disk: VmDiskOptions, index: number, fault: DiskFault): Promise<void> =>
  (fault === "failing" ? failRequests : stallRequests)(qmp, disk, index);
