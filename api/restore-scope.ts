/** Decides, in the same way on a node and in cctl, whose volumes a restored machine gets. */
import type { BackupManifest } from "../lib/archive/model.ts";
import type { VolumeRestoreScope } from "./volume-restore.ts";

/** The original's name must not be used, because a DHCP server may publish it in DNS. */
export const REHEARSAL_HOSTNAME = "rehearsal";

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

/** A rehearsal takes the place of every Node, and gets all their volumes. */
export function selectRehearsalScope(manifest: BackupManifest): VolumeRestoreScope {
  const [scope, { volumes }] = [selectRestoreScope(manifest, REHEARSAL_HOSTNAME, undefined), manifest];
  return {
    ...scope,
    nodes: [...new Set([...scope.nodes, ...scope.otherNodes, ...(volumes ?? []).map(({ node }) => node)])],
    otherNodes: [],
    ...(volumes && { volumes: volumes.map(({ path }) => path) }),
  };
}
