/** Checks that the data disks can be wiped, before a reset erases anything on the node. */
import { describeDisk } from "../../disks/describe.ts";
import { isReadFailureForDisk } from "../../disks/lint.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Disk, DiskInventory } from "../../lib/core/disk.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";

/** Refuses disks that cannot be read completely, because their erasure could not be verified. */
export function checkDisksWipeable(
  disks: readonly Disk[],
  { unknown }: Pick<DiskInventory, "unknown">,
): Result<void, AppError> {
  const unreadable = disks.flatMap((disk) => {
    const lines = unknown.filter((line) => isReadFailureForDisk(line, disk));
    return lines.length === 0 ? [] : [`disk ${describeDisk(disk)} cannot be fully read: ${lines.join("; ")}`];
  });
  if (unreadable.length === 0) return ok(undefined);
  return fail("unreadable", `${unreadable.join("; ")}; erasure could not be verified, so the reset is refused`, {
    hint: "remove the disk from the machine, destroy it separately and try again; or reset without --wipe-disks (wipeDisks), which keeps all data disks",
  });
}
