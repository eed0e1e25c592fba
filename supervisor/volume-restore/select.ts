/** Chooses which directories a restore brings back, and from which snapshots. This file is pure. */
import { basename } from "node:path";
import { formatSnapshotId } from "../../api/messages/volume-restore.ts";
import type { VolumeRestoreItem, VolumeRestoreScope, VolumeSnapshot } from "../../api/volume-restore.ts";
import type { Document } from "../../config/document.ts";
import { formatClaimName, parseVolumeDirectory, volumesDirectory } from "../../k0s/volumes/model.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { compareNewestFirst } from "../volume-backup/order.ts";

export type RestoreTarget = Pick<VolumeRestoreItem, "name" | "path">;

export const isNamedDirectory = ({ name }: RestoreTarget): boolean => name.startsWith("/");

export const listNamedDirectories = (document: Document): readonly string[] =>
  document.backup?.volumes?.directories ?? [];

/** Returns where this document keeps a volume. No path from a repository is ever written to as it is. */
export function toVolumeTarget(document: Document, oldPath: string): RestoreTarget | undefined {
  const [directory, volume] = [volumesDirectory(document), parseVolumeDirectory(oldPath)];
  if (directory === undefined || volume === undefined) return undefined;
  return { name: formatClaimName(volume), path: `${directory}/${basename(oldPath)}` };
}

/** A volume's name is unique, so a node that has copied one of the machine's volumes was also that machine once. */
export function listGenerations(scope: VolumeRestoreScope, snapshots: readonly VolumeSnapshot[]): readonly string[] {
  const names = new Set(listVolumePaths(scope, snapshots).map((path) => basename(path)));
  const holders = snapshots.flatMap(({ node, path, clusterId }) =>
    names.has(basename(path)) || (scope.isSingle === true && clusterId !== undefined) ? node : [],
  );
  return [...new Set([...scope.nodes, ...holders])];
}

const listVolumePaths = ({ volumes, nodes }: VolumeRestoreScope, snapshots: readonly VolumeSnapshot[]) =>
  volumes ?? snapshots.flatMap((each) => (nodes.includes(each.node) && !isNamedDirectory(each) ? each.path : []));

export function listRestoreTargets(
  document: Document,
  scope: VolumeRestoreScope,
  snapshots: readonly VolumeSnapshot[],
): readonly RestoreTarget[] {
  const volumes = listVolumePaths(scope, snapshots).flatMap((path) => toVolumeTarget(document, path) ?? []);
  return [
    ...[...new Map(volumes.map((each) => [each.path, each])).values()].sort((a, b) => a.name.localeCompare(b.name)),
    ...listNamedDirectories(document).map((path) => ({ name: path, path })),
  ];
}

/** A claim that was deleted and created again is another volume, and does not match. */
export const isSnapshotOf = (target: RestoreTarget, snapshot: RestoreTarget): boolean =>
  snapshot.name === target.name && (isNamedDirectory(target) || basename(snapshot.path) === basename(target.path));

export interface UnreadableRepository {
  readonly node: string;
  readonly error: AppError;
  /** The number of its last numbered run, or 0. */
  readonly lastSequence: number;
  readonly isOfOtherCluster: boolean;
}

export const mayHoldNewerCopy = (repository: UnreadableRepository, chosen: VolumeSnapshot | undefined): boolean =>
  !repository.isOfOtherCluster && Math.floor(chosen?.sequence ?? 0) <= repository.lastSequence;

/** The size of a live volume varies by less than this from one machine to the next. */
const SIZE_DOUBT_FACTOR = 1.25;

export const describeCopy = (copy: VolumeSnapshot): string =>
  `snapshot ${formatSnapshotId(copy)} in repository ${copy.repository}, dated ${copy.at}`;

/** Warns if another copy may be the right one. `snapshots` are the cluster's good copies, newest first. */
export function listDoubtsAboutCopy(item: VolumeRestoreItem, snapshots: readonly VolumeSnapshot[]): readonly string[] {
  const { name, snapshot: chosen, action } = item;
  if (action === "keep" || action === "empty") return [];
  const copies = snapshots.filter((each) => isSnapshotOf(item, each));
  const future = chosen?.isFromFuture === true ? chosen : copies.find(({ isFromFuture }) => isFromFuture);
  const other = copies.find(({ repository }) => repository !== chosen?.repository);
  return [
    future &&
      `${future === chosen ? "the chosen" : "another"} copy of ${name} is from the future (${describeCopy(future)}), so the clock of its machine or of this one was wrong`,
    other && compareWithOtherMachine(name, chosen, other),
  ].filter((doubt) => doubt !== undefined);
}

/** Warns of a safety copy that has later data than the item gets. `safetyCopies` are the cluster's, newest first. */
export function describeNewerSafetyCopy(
  { name, snapshot: chosen, action }: VolumeRestoreItem,
  safetyCopies: readonly VolumeSnapshot[],
): readonly string[] {
  const copy = safetyCopies.find((each) => each.name === name);
  if (copy === undefined || action === "keep" || (chosen && compareNewestFirst(chosen, copy) <= 0)) return [];
  const command = `cctl volume restore NODE ${name} --snapshot ${formatSnapshotId(copy)}`;
  return [`${name} has a later safety copy from before it was erased (${describeCopy(copy)}); to get that: ${command}`];
}

function compareWithOtherMachine(
  name: string,
  chosen: VolumeSnapshot | undefined,
  other: VolumeSnapshot,
): string | undefined {
  const copy = describeCopy(other);
  const remedy = "get it afterwards with `cctl volume restore` and --snapshot";
  if (chosen === undefined || compareNewestFirst(other, chosen) < 0)
    return `${name} has a newer copy (${copy}), but that machine is not known to be a predecessor of this one`;
  if (other.sequence === undefined && other.isFromFuture !== true && other.at > chosen.at)
    return `${name} has a copy with a later date from an older release (${copy}); if that machine ran last, ${remedy}`;
  return other.sizeBytes > SIZE_DOUBT_FACTOR * chosen.sizeBytes
    ? `${name} has an older, larger copy (${copy}); if ${chosen.node} was set up without that data, ${remedy}`
    : undefined;
}
