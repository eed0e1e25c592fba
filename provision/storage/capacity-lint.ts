/** Detects disks that are too small for what will be created on them, before anything is wiped. */
import type { RaidLevel } from "../../config/document.ts";
import type { Disk } from "../../lib/core/disk.ts";
import type { Finding } from "../../lib/core/finding.ts";

const MIB = 1024 ** 2;

/** mkfs.xfs refuses less than 300 MiB since xfsprogs 5.19, while ext4 needs almost nothing. */
const MIN_FILESYSTEM_BYTES = { ext4: MIB, xfs: 300 * MIB, none: 0 } as const;

/** The size of both LUKS 2 headers and the key slot areas in cryptsetup's default layout. */
export const LUKS_HEADER_BYTES = 16 * MIB;

/** With metadata 1.2, a member's data starts at least 1 MiB from its beginning. */
const MEMBER_OFFSET_BYTES = MIB;

export function maxArrayCapacityBytes(level: RaidLevel, members: readonly Pick<Disk, "sizeBytes">[]): number {
  const sizes = members.map(({ sizeBytes }) => Math.max(0, sizeBytes - MEMBER_OFFSET_BYTES));
  const smallest = Math.min(...sizes);
  switch (level) {
    case 0:
      return sizes.reduce((sum, size) => sum + size, 0);
    case 1:
      return smallest;
    case 5:
      return (sizes.length - 1) * smallest;
    case 6:
      return (sizes.length - 2) * smallest;
    case 10:
      return Math.floor((sizes.length * smallest) / 2);
    default:
      return level satisfies never;
  }
}

/**
 * Refuses a device that is too small for its filesystem. `subject` starts the message, such as `disk /dev/sdb (…) has`
 * or `array data will have`.
 */
export function lintFilesystemCapacity(
  subject: string,
  path: string,
  bytes: number,
  filesystem: keyof typeof MIN_FILESYSTEM_BYTES,
): readonly Finding[] {
  const needed = MIN_FILESYSTEM_BYTES[filesystem];
  if (bytes >= needed && bytes > 0) return [];
  const message = `${subject} ${Math.max(0, bytes)} bytes, ${filesystem === "none" ? "which leaves no usable space" : `but ${filesystem} needs at least ${needed}`}`;
  const hint = filesystem === "xfs" ? "use a larger disk, or filesystem: ext4" : "use a larger disk";
  return [{ severity: "error", code: "disk-too-small", path, message, hint }];
}
