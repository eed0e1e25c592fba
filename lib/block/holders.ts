import type { AppError } from "../core/app-error.ts";
import type { Host } from "../core/ports.ts";
import { type Result, ok } from "../core/result.ts";

/** Lists the kernel names of the arrays and mappings directly on top of a device. A device that is gone has none. */
export async function listHolders(host: Host, kernelName: string): Promise<Result<readonly string[], AppError>> {
  const listed = await host.files.list(`/sys/class/block/${kernelName}/holders`);
  return !listed.ok && listed.error.code === "ENOENT" ? ok([]) : listed;
}
