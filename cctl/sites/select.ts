/** Groups nodes into sites. Two sites may share their cluster's name and the names of all machines. */
import { formatUniqueClusterName } from "../../lib/archive/cluster-id.ts";
import { isHealthyAndInSync } from "../output/status.ts";
import { sortNaturally } from "../store/pins.ts";
import type { NodeMembership, Site, SiteMember } from "./model.ts";

/** Groups the nodes that report no cluster ID, such as those that are not in service yet. */
const keyWithoutId = ({ recordName, role, pin, cluster, endpoint = "" }: NodeMembership): string =>
  recordName ?? (role === "single" ? pin.fingerprint : `${cluster} ${endpoint}`);

/** Returns the site of each node, by address. */
export function assignSites(nodes: readonly NodeMembership[]): ReadonlyMap<string, Site> {
  const idsByRecord = new Map(
    nodes.flatMap(({ recordName, clusterID }) => (recordName && clusterID ? [[recordName, clusterID] as const] : [])),
  );
  const idOf = (node: NodeMembership): string | undefined => node.clusterID ?? idsByRecord.get(node.recordName ?? "");
  const groups = [...Map.groupBy(nodes, (node) => idOf(node) ?? keyWithoutId(node))].flatMap(([key, members]) => {
    // A worker's document need not name its cluster, and it then reports the default name.
    const first = members.find(({ role }) => role !== "worker") ?? members[0];
    return first === undefined ? [] : { key, members, first };
  });
  const byName = Map.groupBy(groups, ({ first }) => first.cluster);
  return new Map(
    groups.flatMap(({ key, members, first }) => {
      const { cluster, recordName, pin } = first;
      const id = idOf(first);
      const uniqueName = id ? formatUniqueClusterName(cluster, id) : (recordName ?? `${cluster}@${pin.address}`);
      const name = byName.get(cluster)?.length === 1 ? cluster : uniqueName;
      const site = { key, name, isPresumed: members.length > 1 && (id ?? recordName) === undefined };
      return members.map((member) => [member.pin.address, site] as const);
    }),
  );
}

/** Returns 2 for a node that is down, 1 for one that needs attention, and otherwise 0. */
export function rankNodeTrouble({ node }: SiteMember): number {
  if (node === undefined || node.health.verdict === "unhealthy") return 2;
  return Number(!isHealthyAndInSync(node));
}

/** Sorts the sites, and the nodes of each, by falling rank and then by name. A node without a site stands alone. */
export function groupBySite<T extends SiteMember>(
  members: readonly T[],
  rank: (member: T) => number,
): readonly (readonly [T, ...T[]])[] {
  const groups = [...Map.groupBy(members, (member) => member.site?.key ?? member).values()].map(
    (group) => group.toSorted((a, b) => rank(b) - rank(a)) as [T, ...T[]],
  );
  return sortNaturally(groups, ([{ site }]) => site?.name ?? "").toSorted(([a], [b]) => rank(b) - rank(a));
}

/**
 * Returns the time of a site's newest good backup, or null if it has none. Returns undefined if that is unknown, because
 * the node that makes the backups may be silent or missing from the list.
 */
export function findLastBackupMs(members: readonly SiteMember[]): number | null | undefined {
  const controllers = members.flatMap(({ node }) => (node?.role === undefined || node.role === "worker" ? [] : node));
  const times = controllers.map(({ backup }) => Date.parse(backup?.good?.at ?? "")).filter(Number.isFinite);
  if (times.length === 0) return controllers.length > 0 && members.every(({ node }) => node) ? null : undefined;
  if (members[0]?.site?.isPresumed !== true) return Math.max(...times);
  // These controllers may be of several clusters, so one's backup must not stand for another's.
  return times.length === controllers.length ? Math.min(...times) : undefined;
}

/** Returns true if every controller that has a good backup keeps it on its own disk and nowhere else. */
export function hasOnlyLocalBackups(members: readonly SiteMember[]): boolean {
  const backups = members.flatMap(({ node }) => (node?.backup?.good === undefined ? [] : node.backup));
  return backups.length > 0 && backups.every(({ isLocalOnly }) => isLocalOnly === true);
}
