/** Whether the data disks can be wiped at all: said before anything of the node is gone. */
import { describeDisk } from "../../disks/describe.ts";
import { isAbout } from "../../disks/lint.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Disk, Inventory } from "../../lib/core/disk.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";

/** Refuses unreadable disks: of a disk that can't be read whole nobody could say afterwards that it is erased. */
export function mayWipe(disks: readonly Disk[], { unknown }: Pick<Inventory, "unknown">): Result<void, AppError> {
  const blind = disks.flatMap((disk) => {
    const lines = unknown.filter((line) => isAbout(line, disk));
    return lines.length === 0 ? [] : [`disk ${describeDisk(disk)} can't be judged: ${lines.join("; ")}`];
  });
  if (blind.length === 0) return ok(undefined);
  return fail("unreadable", `${blind.join("; ")}; nobody could say that it is erased`, {
    hint: "take it out of the machine and destroy it by itself, and ask again; or reset without --wipe-disks (wipeDisks)",
  });
}
