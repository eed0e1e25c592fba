import type { ResticSnapshot } from "../../restic/model.ts";
import { type CopySource, EMPTY_TAG, selectGoodCopies, sourceTag } from "./model.ts";

/**
 * Selects the snapshots of one source to delete, from a list that is sorted newest first. The snapshots with `runTag`
 * count as the newest, even if the clock was set back. Any other snapshot that is dated after `nowMs` is neither counted
 * nor selected, because it or this run has a wrong time and their order is unknown.
 */
export function selectExpiredSnapshots(
  snapshots: readonly ResticSnapshot[],
  source: CopySource,
  { keep, runTag, nowMs }: { readonly keep: number; readonly runTag: string; readonly nowMs: number },
): readonly string[] {
  const isFromTheFuture = ({ at, tags }: ResticSnapshot): boolean => Date.parse(at) > nowMs && !tags.includes(runTag);
  const own = sortRunFirst(snapshots, runTag).filter(
    (each) => each.tags.includes(sourceTag(source)) && !isFromTheFuture(each),
  );
  const good = selectGoodCopies(own).slice(0, keep);
  // After a failure, the newest snapshot spares the next attempt from transferring its data again.
  const unfinished =
    good[0]?.tags.includes(runTag) === true ? [] : own.slice(0, 1).filter(({ tags }) => !tags.includes(EMPTY_TAG));
  const kept = new Set([...good, ...unfinished].map(({ id }) => id));
  return own.map(({ id }) => id).filter((id) => !kept.has(id));
}

/** Selects the snapshots with which earlier runs recorded that the source was empty. */
export const selectEarlierEmptySnapshots = (
  snapshots: readonly ResticSnapshot[],
  source: CopySource,
  runTag: string,
): readonly string[] =>
  snapshots
    .filter(({ tags }) => tags.includes(sourceTag(source)) && tags.includes(EMPTY_TAG) && !tags.includes(runTag))
    .map(({ id }) => id);

export const sortRunFirst = (snapshots: readonly ResticSnapshot[], runTag: string): readonly ResticSnapshot[] =>
  snapshots.toSorted((a, b) => Number(b.tags.includes(runTag)) - Number(a.tags.includes(runTag)));
