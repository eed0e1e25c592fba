/** Checks and sets the MBR's active flag on a system disk. sfdisk clears the flag whenever it writes the table. */
import { MBR_ACTIVE_ENTRY, MBR_ACTIVE_ENTRY_OFFSET } from "../../boot/loader.ts";
import { runOrFail } from "../../disks/tool.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { containsBytesAt, ddFromStdinArgv } from "./block-tools.ts";

export const hasActiveFlag = (host: Host, diskPath: string): Promise<boolean> =>
  containsBytesAt(host, diskPath, MBR_ACTIVE_ENTRY_OFFSET, MBR_ACTIVE_ENTRY);

export const writeActiveFlag = (host: Host, diskPath: string): Promise<Result<void, AppError>> =>
  runOrFail(host, [...ddFromStdinArgv(diskPath), "oflag=seek_bytes", `seek=${MBR_ACTIVE_ENTRY_OFFSET}`], {
    stdin: MBR_ACTIVE_ENTRY,
  });
