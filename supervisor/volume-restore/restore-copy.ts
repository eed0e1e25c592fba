/** Restores one copy into its directory, and keeps the record of that directory's origin true at every moment. */
import type { VolumeSnapshot } from "../../api/volume-restore.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { RepositoryDependencies } from "../volume-backup/model.ts";
import { type DataOrigin, forgetDataOrigin, writeDataOrigin } from "../volume-backup/origin.ts";
import type { CopyAccess } from "./catalog.ts";
import type { RestoreIdentity } from "./compare.ts";
import { createDownload } from "./download.ts";
import { type Download, putInPlace } from "./put-in-place.ts";
import type { RestoreTarget } from "./select.ts";

export const toRestoredOrigin = (
  { id: snapshot, at, clusterId }: VolumeSnapshot,
  { id: restoreId, isRehearsal }: RestoreIdentity = {},
): DataOrigin => ({ by: isRehearsal === true ? "rehearsal" : "restore", clusterId, snapshot, at, restoreId });

/** `identity` is present at a first boot, where no pod can write to the directory. */
export async function restoreCopy(
  ports: RepositoryDependencies,
  access: CopyAccess,
  target: RestoreTarget,
  snapshot: VolumeSnapshot,
  { mayOverwrite, identity }: { readonly mayOverwrite: boolean; readonly identity?: RestoreIdentity },
): Promise<Result<void, AppError>> {
  const { host } = ports;
  const origin = toRestoredOrigin(snapshot, identity);
  // If nothing but the copy can appear at the path, the origin comes first, so that no power loss separates the two.
  const isMarkedFirst = identity !== undefined && !mayOverwrite;
  const download: Download = async (directory) => {
    const data = await createDownload(ports, access, snapshot)(directory);
    if (!data.ok) return data;
    const marked = isMarkedFirst
      ? ok(await writeDataOrigin(host, target.path, origin))
      : await forgetDataOrigin(host, target.path);
    return marked.ok ? data : marked;
  };
  const done = await putInPlace(host, access.document, target, { download, mayOverwrite });
  if (done.ok) await writeDataOrigin(host, target.path, origin);
  return done;
}
