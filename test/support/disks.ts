/** Creates an inventory disk for planner tests. It is blank and unused unless `overrides` says otherwise. */
import type { Disk, DiskIdentity } from "../../lib/core/disk.ts";

export const blankDisk = (path: string, identity: DiskIdentity, overrides: Partial<Disk> = {}): Disk => ({
  path,
  links: [],
  identity,
  sizeBytes: identity.sizeBytes,
  logicalSectorBytes: 512,
  physicalSectorBytes: 512,
  bus: "virtio",
  type: "hdd",
  isRemovable: false,
  isReadOnly: false,
  partitions: [],
  signatures: [],
  users: [],
  isBootMedium: false,
  isSystemDisk: false,
  ...overrides,
});
