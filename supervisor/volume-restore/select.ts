/** Chooses which directories a restore brings back, and from which snapshots. This file is pure. */
import { basename } from "node:path";
import type { VolumeRestoreItem, VolumeRestoreScope, VolumeSnapshot } from "../../api/volume-restore.ts";
import type { Document } from "../../config/document.ts";
import { formatClaimName, parseVolumeDirectory, volumesDirectory } from "../../k0s/volumes/model.ts";
import type { BackupManifest } from "../../lib/archive/model.ts";
import { formatSnapshotId } from "../../api/messages/volume-restore.ts";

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

/**
 * Decides whose data a restore of the cluster brings to this machine. A Node of the backup gets its own. Any other new
 * machine succeeds the one that made the backup. `predecessors` is undefined before the first boot.
 */
export function selectRestoreScope(
  manifest: BackupManifest,
  hostname: string,
  predecessors: readonly string[] | undefined,
): VolumeRestoreScope {
  const [own, origin] = [hostname.toLowerCase(), manifest.hostname.toLowerCase()];
  const members = [
    ...new Set([...(manifest.nodes ?? []), ...manifest.controllers.map(({ name }) => name.toLowerCase())]),
  ];
  const succeedsOrigin = own === origin || (!members.includes(own) && (predecessors?.includes(origin) ?? true));
  const current = succeedsOrigin ? [own, origin] : [own];
  const otherNodes = members.filter((name) => !current.includes(name));
  const earlier = [...(predecessors ?? []), ...(succeedsOrigin ? (manifest.predecessors ?? []) : [])];
  const nodes = [...new Set([...current, ...earlier])].filter((name) => !otherNodes.includes(name));
  const volumes = manifest.volumes?.flatMap(({ node, path }) => (nodes.includes(node) ? path : []));
  return {
    cluster: manifest.cluster.name,
    clusterId: manifest.cluster.id,
    nodes,
    otherNodes,
    isSingle: manifest.role === "single",
    ...(volumes && { volumes }),
  };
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
export const isSnapshotOf = (target: RestoreTarget, snapshot: VolumeSnapshot): boolean =>
  snapshot.name === target.name && (isNamedDirectory(target) || basename(snapshot.path) === basename(target.path));

/** Two clusters may share a name and a destination. */
export const isOfCluster = ({ clusterId }: VolumeSnapshot, wanted: string | undefined): boolean =>
  clusterId === undefined || wanted === undefined || clusterId === wanted;

/** Warns if another machine's copy may be the right one. `snapshots` are the cluster's good copies, newest first. */
export function findDoubtAboutCopy(item: VolumeRestoreItem, snapshots: readonly VolumeSnapshot[]): string | undefined {
  const { name, snapshot: chosen } = item;
  const other = snapshots.find((each) => isSnapshotOf(item, each) && each.repository !== chosen?.repository);
  if (other === undefined || item.action === "keep") return undefined;
  const copy = `snapshot ${formatSnapshotId(other)} of ${other.node}, ${other.at}`;
  if (chosen === undefined || other.at > chosen.at)
    return `${name} has a newer copy (${copy}), but that machine is not known to be a predecessor of this one`;
  return other.sizeBytes > chosen.sizeBytes
    ? `${name} has an older, larger copy (${copy}); if ${chosen.node} was set up without that data, get it afterwards with \`cctl volume restore\` and --snapshot`
    : undefined;
}
