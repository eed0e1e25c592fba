/**
 * Orders snapshots without trusting their dates. Each run takes the next number of its destination (sequence.ts).
 *
 * Older releases do not number their snapshots, and they also run after a rollback. A numbered run therefore records the
 * latest date of the unnumbered snapshots that it found, which tells the earlier ones from those that came after it.
 */
import type { ResticSnapshot } from "../../restic/model.ts";
import { findTagValue, type OrderedSnapshot, type SnapshotOrder } from "./model.ts";

export const readRunNumber = (snapshot: ResticSnapshot): number | undefined =>
  Number(findTagValue(snapshot, "sequence")) || undefined;

/** Returns the tags of a run's snapshots. `existing` is what the repository held before the run. */
export function buildOrderTags(sequence: number, existing: readonly ResticSnapshot[]): readonly string[] {
  const dates = existing.flatMap((each) => (readRunNumber(each) === undefined ? each.at : []));
  const latest = dates.toSorted().at(-1);
  return [`sequence=${sequence}`, ...(latest === undefined ? [] : [`after=${latest}`])];
}

const hasMisleadingDate = ({ sequence, isFromFuture }: SnapshotOrder): boolean =>
  isFromFuture === true && !Number.isInteger(sequence);

/** Dates decide only among unnumbered snapshots and within one run. */
export const compareNewestFirst = (a: SnapshotOrder, b: SnapshotOrder): number =>
  (b.sequence ?? 0) - (a.sequence ?? 0) ||
  Number(hasMisleadingDate(a)) - Number(hasMisleadingDate(b)) ||
  b.at.localeCompare(a.at);

/**
 * Sorts the snapshots of one repository, newest first. `lastSequence` is the number of the repository's last numbered
 * run, whose snapshots an older release may have deleted since.
 */
export function orderSnapshots(
  snapshots: readonly ResticSnapshot[],
  futureLimitMs: number,
  lastSequence = 0,
): readonly OrderedSnapshot[] {
  // The runs since one upgrade all have the same few dates, so this stays small.
  const lastRunByDate = new Map<string, number>();
  for (const snapshot of snapshots) {
    const [number, after = ""] = [readRunNumber(snapshot), findTagValue(snapshot, "after")];
    if (number !== undefined) lastRunByDate.set(after, Math.max(number, lastRunByDate.get(after) ?? 0));
  }
  const runs = lastRunByDate.size > 0 ? [...lastRunByDate] : [["", lastSequence] as const];
  const placeUnnumbered = ({ at }: ResticSnapshot): number | undefined => {
    const previous = Math.max(0, ...runs.flatMap(([after, number]) => (after < at ? number : [])));
    return previous === 0 ? undefined : previous + 0.5;
  };
  return snapshots
    .map((snapshot) => {
      const sequence = readRunNumber(snapshot) ?? placeUnnumbered(snapshot);
      const isFromFuture = Date.parse(snapshot.at) > futureLimitMs;
      return { ...snapshot, ...(sequence && { sequence }), ...(isFromFuture && { isFromFuture }) };
    })
    .sort(compareNewestFirst);
}
