/** Selects the snapshots to delete. This file is pure, and its lists are sorted newest first (order.ts). */
import {
  CHANGE_TAG,
  type CopySource,
  EMPTY_TAG,
  type GoodCopy,
  holdTag,
  type OrderedSnapshot,
  selectGoodCopies,
  sourceTag,
} from "./model.ts";

const MIN_SAFETY_COPY_AGE_MS = 7 * 24 * 60 * 60_000;
const SHRINK_FACTOR = 4;
/** A few small files change their size by any factor all the time. */
const MIN_LARGE_BYTES = 64 * 1024;

export const isMuchLarger = (sizeBytes: number, otherBytes: number): boolean =>
  sizeBytes >= MIN_LARGE_BYTES && sizeBytes > SHRINK_FACTOR * otherBytes;

/** Selects the last copy before each sharp drop in size that the volume has not recovered from. */
export function selectLastLargeCopies(copies: readonly GoodCopy[]): readonly GoodCopy[] {
  let newerBytes = copies[0]?.sizeBytes ?? 0;
  return copies.filter(({ sizeBytes }) => {
    const isLarge = isMuchLarger(sizeBytes, newerBytes);
    newerBytes = Math.max(newerBytes, sizeBytes);
    return isLarge;
  });
}

export interface RetentionPolicy {
  readonly keep: number;
  readonly runTag: string;
  readonly nowMs: number;
  readonly held?: readonly string[] | undefined;
}

/** Selects the snapshots of one source to delete, with its safety copies. */
export function selectExpiredSnapshots(
  snapshots: readonly OrderedSnapshot[],
  source: CopySource,
  { keep, runTag, nowMs, held = [] }: RetentionPolicy,
): readonly string[] {
  const own = snapshots.filter(({ tags }) => tags.includes(sourceTag(source)));
  const good = selectGoodCopies(own);
  // A day of many changes must not displace the copies of earlier days.
  const newest = good.filter(({ tags }) => !tags.includes(CHANGE_TAG)).slice(0, keep);
  // An unnumbered copy with a future date may be newer than any other of its rank.
  const unplaced = good.filter(({ isFromFuture, sequence }) => isFromFuture && sequence === newest.at(-1)?.sequence);
  // After a failure, the newest snapshot spares the next attempt from transferring its data again.
  const unfinished =
    good[0]?.tags.includes(runTag) === true ? [] : own.slice(0, 1).filter(({ tags }) => !tags.includes(EMPTY_TAG));
  const needed = [...good.slice(0, 1), ...newest, ...unplaced, ...selectLastLargeCopies(good), ...unfinished];
  const kept = new Set([...held, ...needed.map(({ id }) => id)]);
  const isRecent = ({ at }: OrderedSnapshot): boolean => nowMs - Date.parse(at) < MIN_SAFETY_COPY_AGE_MS;
  // A safety copy outlasts the backups from before it, and a week even if backups are frequent.
  const oldestKept = newest.length < keep ? undefined : newest.at(-1);
  const safety = snapshots
    .filter(({ tags }) => tags.includes(sourceTag({ ...source, isSafety: true })))
    .filter((copy) => !isRecent(copy) && (copy.sequence ?? 0) < (oldestKept?.sequence ?? 0));
  const recentTags = new Set(snapshots.filter(isRecent).flatMap(({ tags }) => tags));
  return [...own, ...safety].map(({ id }) => id).filter((id) => !kept.has(id) && !recentTags.has(holdTag(id)));
}

/** Selects the snapshots with which earlier runs recorded that the source was empty. */
export const selectEarlierEmptySnapshots = (
  snapshots: readonly OrderedSnapshot[],
  source: CopySource,
  runTag: string,
): readonly string[] =>
  snapshots
    .filter(({ tags }) => tags.includes(sourceTag(source)) && tags.includes(EMPTY_TAG) && !tags.includes(runTag))
    .map(({ id }) => id);
