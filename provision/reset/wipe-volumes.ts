/** Deletes the volumes on the system disk, and has the disk discard their blocks. */
import { trimFilesystem } from "../../disks/trim.ts";
import { describeK0sFailure } from "../../k0s/service/control.ts";
import { parseVolumeDirectory } from "../../k0s/volumes/model.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { isAtOrBelow } from "../../lib/core/paths.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { parseMountPoints } from "./mounts.ts";

/** /srv, /mnt and /opt are on this filesystem too. */
const DATA_PARTITION = "/var";
const SYNC_TIMEOUT_MS = 600_000;

/** Corium's own directories beside the volumes hold data too, such as the stage of a backup. Other files stay. */
const holdsVolumeData = (name: string): boolean =>
  parseVolumeDirectory(name) !== undefined || name.startsWith(".corium-");

async function deleteVolumes({ files }: Host, directory: string): Promise<Result<void, AppError>> {
  const names = await files.list(directory);
  if (!names.ok) return names.error.code === "ENOENT" ? ok(undefined) : names;
  const paths = names.value.filter(holdsVolumeData).map((name) => `${directory}/${name}`);
  const mounts = await files.readText("/proc/self/mounts");
  if (!mounts.ok) return mounts;
  const mounted = parseMountPoints(mounts.value).find((point) => paths.some((path) => isAtOrBelow(point, path)));
  if (mounted !== undefined)
    return fail("mounted", `${mounted} is still mounted, and deleting the volumes would delete the data on it`, {
      hint: "unmount it, or reboot the machine",
    });
  for (const path of paths) {
    const removed = await files.remove(path, { recursive: true });
    if (!removed.ok) return removed;
  }
  return ok(undefined);
}

/** A disk that cannot discard causes only a warning, because the reset cannot be undone by now. */
export async function wipeVolumes(
  host: Host,
  directory: string,
  warn: (message: string) => void,
): Promise<Result<void, AppError>> {
  const deleted = await deleteVolumes(host, directory);
  if (!deleted.ok) return deleted;
  // ext4 frees the blocks only when it commits its journal.
  const synced = await host.exec({ argv: ["sync", "--file-system", DATA_PARTITION], timeoutMs: SYNC_TIMEOUT_MS });
  if (synced.exitCode !== 0) return fail("sync", `failed to sync the deletions to disk: ${describeK0sFailure(synced)}`);
  const trim = await trimFilesystem(host, DATA_PARTITION);
  if (trim.state === "trimmed") return ok(undefined);
  const cause = trim.state === "failed" ? trim.problem : "the system disk does not support discard";
  warn(`the volumes were deleted, but their blocks can still be read from the disk: ${cause}`);
  return ok(undefined);
}
