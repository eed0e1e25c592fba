import type { DiskIdentity } from "../../lib/core/disk.ts";
import { sameDisk } from "../../lib/core/disk.ts";

/** Describes a disk for messages, such as `Samsung SSD 870 S5Y1, 512110190592 bytes`. */
export function describeIdentity(disk: DiskIdentity): string {
  const names = [disk.model, disk.serial ?? disk.wwn ?? disk.byPath].filter((name) => name !== undefined);
  return `${names.length > 0 ? names.join(" ") : "unnamed"}, ${disk.sizeBytes} bytes`;
}

/**
 * Compares two lists of disks in any order. Each disk is matched only once, so two identical disks cannot hide a
 * different one.
 */
export function sameDisks(a: readonly DiskIdentity[], b: readonly DiskIdentity[]): boolean {
  if (a.length !== b.length) return false;
  const rest = [...b];
  return a.every((disk) => {
    const index = rest.findIndex((other) => sameDisk(disk, other));
    if (index === -1) return false;
    rest.splice(index, 1);
    return true;
  });
}
