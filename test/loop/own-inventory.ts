import { readDiskInventory } from "../../disks/read-inventory.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { DiskInventory } from "../../lib/core/disk.ts";
import type { BootFacts } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";

/**
 * Reads the inventory of these loop devices only. Test files run in parallel, and while a probe has another test's
 * partition open, the kernel refuses to reread that disk's partition table.
 */
export function readInventoryOfLoopPaths(
  host: Host,
  boot: BootFacts,
  paths: readonly string[],
): Promise<Result<DiskInventory, AppError>> {
  const exec: Host["exec"] = (request) =>
    host.exec(request.argv[0] === "lsblk" ? { ...request, argv: [...request.argv, ...paths] } : request);
  return readDiskInventory({ ...host, exec }, boot, { diskTypes: ["loop"] });
}
