/** Holds a first boot to the plan that the operator has seen. This file is pure. */
import { formatSnapshotId, formatVolumeRestoreItem } from "../../api/messages/volume-restore.ts";
import type { VolumePromise, VolumeRestoreItem, VolumeRestorePlan } from "../../api/volume-restore.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";

function findSource({ action, comparison }: VolumeRestoreItem): VolumePromise["source"] {
  if (comparison === "pending") return undefined;
  if (action === "keep") return comparison === "restored" ? "backup" : "disk";
  return action === "restore" || action === "overwrite" ? "backup" : undefined;
}

export const listPromises = (items: readonly VolumeRestoreItem[]): readonly VolumePromise[] =>
  items.flatMap((item) => {
    const { path, snapshot } = item;
    // Without a snapshot, the plan has promised a copy only if there is one.
    if (snapshot === undefined && item.action !== "keep") return [];
    return { path, source: findSource(item), snapshot: snapshot?.id, sequence: snapshot?.sequence };
  });

/** A newer copy keeps the promise, because a machine that is replaced or rehearsed goes on making copies. */
function isKept(promise: VolumePromise, item: VolumeRestoreItem, wasChosen: boolean): boolean {
  const [source, { snapshot, comparison }] = [findSource(item), item];
  if (promise.source !== undefined && source !== promise.source && !wasChosen && comparison !== "same") return false;
  if (item.action === "keep" || item.action === "empty" || promise.snapshot === undefined) return true;
  return snapshot?.id === promise.snapshot || (snapshot?.sequence ?? 0) > (promise.sequence ?? 0);
}

export function checkPromises(
  promises: readonly VolumePromise[],
  { items, conflicts = [] }: VolumeRestorePlan,
): Result<void, AppError> {
  const details = promises.flatMap((promise) => {
    const item = items.find(({ path }) => path === promise.path);
    const wasChosen = conflicts.some(({ subject }) => subject === item?.name);
    if (item !== undefined && isKept(promise, item, wasChosen)) return [];
    const { source, snapshot: id, path } = promise;
    const planned =
      source === "disk" || id === undefined ? "the data on the disk" : `snapshot ${formatSnapshotId({ id })}`;
    return `${item ? formatVolumeRestoreItem(item, "planned") : `${path}: not found`}; the plan had ${planned}`;
  });
  if (details.length === 0) return ok(undefined);
  return fail("restore-conflict", "the volumes or their copies have changed since the plan was made", {
    details,
    hint: "run the same command again to see a new plan",
  });
}
