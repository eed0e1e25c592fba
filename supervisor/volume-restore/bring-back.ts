/**
 * Brings the data of a deleted claim back into a claim's directory. It only renames, so it needs no space, and the data
 * that it replaces is kept like that of a deleted claim. After a power loss in between, both are still there.
 */
import { basename, dirname } from "node:path";
import type { DeletedVolume } from "../../api/volume-backup.ts";
import type { VolumeRestorePlan, VolumeSnapshot } from "../../api/volume-restore.ts";
import type { Document } from "../../config/document.ts";
import { DELETED_VOLUMES_NAME } from "../../k0s/volumes/model.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { forgetDataOrigin } from "../volume-backup/origin.ts";
import { eraseDeletedDirectory } from "../volumes/deleted.ts";
import {
  checkTargetWritable,
  checkUnused,
  cleanUpStaging,
  existingDataFailure,
  listIfPresent,
} from "./put-in-place.ts";
import { type RestoreTarget, isNamedDirectory } from "./select.ts";

const findDeletedRoot = ({ path }: RestoreTarget): string => `${dirname(path)}/${DELETED_VOLUMES_NAME}`;

export function planBringBack(
  document: Document,
  target: RestoreTarget & { readonly node: string; readonly hasData: boolean },
  { id, name, path, deletedAt: at, sizeBytes = 0 }: DeletedVolume,
): Result<VolumeRestorePlan, AppError> {
  const { node, hasData, ...directory } = target;
  if (isNamedDirectory(target) || dirname(dirname(path)) !== findDeletedRoot(target)) {
    return fail("volumes", `deleted data can only be moved into a claim beside it, which ${target.path} is not`, {
      hint: `copy the files from ${path} with a pod that mounts it as a hostPath`,
    });
  }
  const snapshot: VolumeSnapshot = {
    id,
    at,
    name,
    path,
    node,
    repository: "",
    sizeBytes,
    consistency: "paused",
    isDeleted: true,
  };
  const warnings = [
    ...(name === target.name ? [] : [`the data is that of ${name}`]),
    ...(document.backup?.volumes === undefined ? [] : ["afterwards, back it up with `cctl volume backup NODE`"]),
  ];
  return ok({ locked: [], items: [{ ...directory, action: hasData ? "overwrite" : "restore", snapshot }], warnings });
}

export async function bringBackDeletedData(
  host: Host,
  document: Document,
  target: RestoreTarget,
  { source, mayOverwrite }: { readonly source: string; readonly mayOverwrite: boolean },
): Promise<Result<void, AppError>> {
  const { files } = host;
  const writable = await checkTargetWritable(host, document, target, mayOverwrite);
  const cleaned = writable.ok ? await cleanUpStaging(host, target.path) : writable;
  const current = cleaned.ok ? await listIfPresent(host, target.path) : cleaned;
  if (!current.ok) return current;
  if (current.value !== undefined && !mayOverwrite) return existingDataFailure(target);
  const forgotten = await forgetDataOrigin(host, target.path);
  if (!forgotten.ok) return forgotten;
  const directory = `${findDeletedRoot(target)}/${host.random.uuid().slice(0, 8)}`;
  const aside = `${directory}/${basename(target.path)}`;
  if (current.value !== undefined) {
    const created = await files.mkdir(directory, { mode: 0o700 });
    const moved = created.ok ? await files.rename(target.path, aside) : created;
    if (!moved.ok) return moved;
  }
  // The kubelet cannot mount a missing volume, so no pod starts on the replaced data after this check.
  const unused = await checkUnused(host, target, aside);
  const done = unused.ok ? await files.rename(source, target.path) : unused;
  if (!done.ok && current.value !== undefined) await files.rename(aside, target.path);
  if (!done.ok) return fail("volumes", `failed to bring the data of ${target.name} back`, { cause: done.error });
  // The watch removes what these two leave behind.
  await eraseDeletedDirectory(host, { directory: dirname(source), volume: undefined });
  if (current.value?.length === 0) await eraseDeletedDirectory(host, { directory, volume: { ...target, path: aside } });
  return ok(undefined);
}
