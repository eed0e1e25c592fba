import type { DiskIdentity } from "../../lib/core/disk.ts";
import { getDiskName, isSameDisk } from "../../lib/core/disk.ts";

/** Describes a disk for messages, such as `Samsung SSD 870 S5Y1, 512110190592 bytes`. */
export function formatDiskIdentity(disk: DiskIdentity): string {
  const names = [disk.model, getDiskName(disk)].filter((name) => name !== undefined);
  return `${names.length > 0 ? names.join(" ") : "unnamed"}, ${disk.sizeBytes} bytes`;
}

/**
 * Compares two lists of disks in any order. Each disk is matched only once, so two identical disks cannot hide a
 * different one.
 */
export function areSameDisks(a: readonly DiskIdentity[], b: readonly DiskIdentity[]): boolean {
  if (a.length !== b.length) return false;
  const rest = [...b];
  return a.every((disk) => {
    const index = rest.findIndex((other) => isSameDisk(disk, other));
    if (index === -1) return false;
    rest.splice(index, 1);
    return true;
  });
}
