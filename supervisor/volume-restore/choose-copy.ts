/**
 * Chooses among the copies of one volume. The last one that was written is the right one only if its data descends from
 * that of all others, which a replaced machine's does not, nor a copy that a restore has since discarded. This file is pure.
 */
import { formatSnapshotId } from "../../api/messages/volume-restore.ts";
import {
  type ConflictSide,
  type RestoreConflict,
  type RestorePreferences,
  resolveConflict,
} from "../../api/restore-conflict.ts";
import type { VolumeSnapshot } from "../../api/volume-restore.ts";
import { formatSize } from "../../lib/core/size.ts";
import { type Takeover, type VolumeRollback, listSuccessors } from "../volume-backup/succession.ts";
import { type RestoreTarget, describeCopy, isSnapshotOf } from "./select.ts";

/** What the destination records about one cluster's restores. */
export interface RestoreHistory {
  readonly takeovers: readonly Takeover[];
  readonly rollbacks: readonly VolumeRollback[];
}

export interface CopyChoice {
  /** While a conflict is open, this is only what the plan shows. */
  readonly snapshot: VolumeSnapshot | undefined;
  readonly conflict?: RestoreConflict;
  /** The copies of the sides that were not chosen. They must not stand in for a damaged one. */
  readonly passedOver: readonly VolumeSnapshot[];
  readonly warnings: readonly string[];
}

interface ChoiceOptions {
  readonly prefer?: RestorePreferences | undefined;
  /** The repository of the node in service that restores. Its copies come before those of unrelated machines. */
  readonly ownRepository?: string | undefined;
}

type Copies = readonly VolumeSnapshot[];
type Takeovers = readonly Takeover[];

const toRunNumber = ({ sequence = 0 }: VolumeSnapshot): number => Math.floor(sequence);

/** Returns true if `older` existed when the machine of `newer` took over, so that the choice between them is made. */
const supersedes = (takeovers: Takeovers, newer: VolumeSnapshot, older: VolumeSnapshot): boolean =>
  takeovers.some(
    ({ repository, sequence }) =>
      repository === newer.repository && toRunNumber(older) <= sequence && sequence < toRunNumber(newer),
  );

const findReplacement = (takeovers: Takeovers, old: VolumeSnapshot, others: Copies): Takeover | undefined =>
  listSuccessors(takeovers, old.repository).find((each) => others.some((copy) => copy.repository === each.repository));

/** Lists the last copy of each machine whose data no other has taken over, newest first. */
function listLastCopies(copies: Copies, takeovers: Takeovers, ownRepository: string | undefined): Copies {
  const last = [...Map.groupBy(copies, ({ repository }) => repository).values()].flatMap((each) => each.slice(0, 1));
  const own = last.find(({ repository }) => repository === ownRepository);
  const open = last.filter((copy) => copy === own || !last.some((other) => supersedes(takeovers, other, copy)));
  if (own !== undefined) {
    const isRelated = (copy: VolumeSnapshot) =>
      findReplacement(takeovers, copy, [own]) ?? findReplacement(takeovers, own, [copy]);
    return open.filter((copy) => copy === own || isRelated(copy));
  }
  // Older releases record no takeover, so only the order of their runs is known.
  const hasRecord = open.some((copy) => takeovers.some(({ repository }) => repository === copy.repository));
  return hasRecord ? open : open.slice(0, 1);
}

/**
 * Returns true if a replaced machine was only switched on for a while: its successor has since made more copies than it
 * did. One later copy proves nothing, because both may still run, or the successor may be the one that ran by accident.
 */
function hasOutlasted(copies: Copies, takeovers: Takeovers, successor: VolumeSnapshot, old: VolumeSnapshot): boolean {
  const count = ({ repository }: VolumeSnapshot, isCounted: (copy: VolumeSnapshot) => boolean): number =>
    copies.filter((copy) => copy.repository === repository && isCounted(copy)).length;
  const later = count(successor, (copy) => toRunNumber(copy) > toRunNumber(old));
  const stale = count(old, (copy) => !supersedes(takeovers, successor, copy));
  return findReplacement(takeovers, old, [successor]) !== undefined && stale > 0 && later > stale;
}

/** Returns the volume's last restore, if it has replaced the data of one of `last` with that of another copy. */
function findRollback(target: RestoreTarget, last: Copies, { rollbacks }: RestoreHistory): VolumeRollback | undefined {
  const [rollback] = rollbacks
    .filter((each) => isSnapshotOf(target, each))
    .toSorted((a, b) => b.sequence - a.sequence || b.at.localeCompare(a.at));
  if (rollback === undefined || last.some(({ id }) => id === rollback.snapshot)) return undefined;
  return last.some((copy) => toRunNumber(copy) <= rollback.sequence) ? rollback : undefined;
}

const describeSide = (copy: VolumeSnapshot, origin: string): ConflictSide => ({
  id: formatSnapshotId(copy),
  description: `the copy of ${copy.at} in repository ${copy.repository} (${formatSize(copy.sizeBytes)}), ${origin}`,
});

function describeLastCopy(copy: VolumeSnapshot, last: Copies, takeovers: Takeovers, rollback?: VolumeRollback) {
  if (rollback !== undefined && toRunNumber(copy) <= rollback.sequence)
    return describeSide(copy, `whose data was DISCARDED by a restore at ${rollback.at}`);
  const replacement = findReplacement(takeovers, copy, last);
  const isSuccessor = last.some((other) => findReplacement(takeovers, other, [copy]));
  const machine = replacement
    ? `the machine that was REPLACED at ${replacement.at}`
    : isSuccessor
      ? "the machine that took over"
      : "one of several machines that had the volume";
  return describeSide(copy, `from ${machine}; it lacks what only the other machine wrote`);
}

function describeRollback({ at, snapshot, name }: VolumeRollback, copy: VolumeSnapshot | undefined): ConflictSide {
  const origin = `to which the volume was restored at ${at}; it lacks what was written since`;
  if (copy !== undefined) return describeSide(copy, origin);
  const id = formatSnapshotId({ id: snapshot });
  const instead = `it is a safety copy, is of another claim or has expired, so choose another side and then try \`cctl volume restore NODE ${name} --snapshot ${id}\``;
  return { id, description: `the copy ${origin}`, instead };
}

/** `snapshots` are the copies that the machine may use, newest first. */
export function chooseCopy(
  target: RestoreTarget,
  snapshots: Copies,
  history: RestoreHistory,
  { prefer, ownRepository }: ChoiceOptions = {},
): CopyChoice {
  const { takeovers } = history;
  const all = snapshots.filter((each) => isSnapshotOf(target, each));
  const copies = all.filter(({ isEmpty }) => isEmpty !== true);
  const forked = listLastCopies(copies, takeovers, ownRepository);
  const stale = forked.filter((old) => forked.some((other) => hasOutlasted(copies, takeovers, other, old)));
  const last = forked.filter((copy) => !stale.includes(copy));
  const warnings = stale.map(
    (copy) => `${target.name} also has a copy that a replaced machine made, which is not used (${describeCopy(copy)})`,
  );
  const listPassedOver = (chosen: VolumeSnapshot | undefined, isNewerToo: boolean): Copies =>
    copies.filter((copy, index) => {
      if (chosen === undefined) return false;
      if (isNewerToo && index < copies.indexOf(chosen)) return true;
      const isOfOtherSide = forked.some(({ repository }) => repository === copy.repository);
      return copy.repository !== chosen.repository && isOfOtherSide && !supersedes(takeovers, chosen, copy);
    });
  const rollback = findRollback(target, last, history);
  if (last.length <= 1 && rollback === undefined)
    return { snapshot: last[0] ?? all[0], passedOver: listPassedOver(last[0], false), warnings };
  const restored = copies.find(({ id }) => id === rollback?.snapshot);
  const sides = [
    ...(rollback === undefined ? [] : [describeRollback(rollback, restored)]),
    ...last.map((copy) => describeLastCopy(copy, last, takeovers, rollback)),
  ];
  const conflict = resolveConflict({ subject: target.name, sides }, prefer);
  const snapshot =
    copies.find((copy) => formatSnapshotId(copy) === conflict.chosen) ??
    restored ??
    last.find((copy) => findReplacement(takeovers, copy, last) === undefined) ??
    last[0];
  return { snapshot, conflict, passedOver: listPassedOver(snapshot, true), warnings };
}
