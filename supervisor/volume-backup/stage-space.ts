/** Keeps a staged copy from bringing its filesystem near a warning, and therefore near the eviction of pods. */
import { dirname } from "node:path";
import type { Document } from "../../config/document.ts";
import { type AppError, appError } from "../../lib/core/app-error.ts";
import { findInnermost } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { formatSize } from "../../lib/core/size.ts";
import { findEvictionPercent, listDiskMountPoints, readSpaceMounts } from "../space/filesystems.ts";
import { evaluateFilesystem, hasSpaceToSpare } from "../space/plan.ts";

/** On XFS, the stage takes only the blocks that the pods overwrite during the upload. */
const XFS_SHARE = 0.1;

/** Returns an error unless the stage of a directory that takes `usedBytes` fits. With 0, it checks a stage in use. */
export type FindStageShortage = (usedBytes: number) => Promise<AppError | undefined>;

export async function createStageSpaceCheck(
  host: Host,
  document: Document,
  path: string,
): Promise<Result<FindStageShortage, AppError>> {
  // The stage of a mount point is on its parent's disk, where deleted files would stay readable.
  const encrypted = document.luks?.find(({ mountPoint }) => mountPoint === path);
  if (encrypted !== undefined) {
    const message = `its stage would be outside the encrypted volume ${encrypted.name}; back up its subdirectories instead`;
    return ok(async () => appError("exec", message));
  }
  const mounts = await readSpaceMounts(host);
  if (!mounts.ok) return mounts;
  const directory = dirname(path);
  const sharesBlocks =
    !mounts.value.has(path) && mounts.value.get(findInnermost(directory, mounts.value.keys()) ?? "")?.type === "xfs";
  const disk = findInnermost(directory, listDiskMountPoints(document)) ?? "/var";
  const isShared = mounts.value.get(disk)?.isWholeFilesystem === false;
  const evictionPercent = findEvictionPercent(disk, document);
  return ok(async (usedBytes) => {
    const stat = await host.large.statFilesystem(directory);
    if (!stat.ok) return appError("exec", `failed to read the free space of ${disk}`, { cause: stat.error });
    const neededBytes = sharesBlocks ? usedBytes * XFS_SHARE : usedBytes;
    if (hasSpaceToSpare(evaluateFilesystem(disk, stat.value, { isShared, evictionPercent }), neededBytes))
      return undefined;
    const reason = usedBytes === 0 ? "became low on space" : `has no ${formatSize(Math.ceil(neededBytes))} to spare`;
    return appError("exec", `${disk} ${reason}`);
  });
}
