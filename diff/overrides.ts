/**
 * Detects when `k0s.patch` overrides settings that Corium treats as immutable. Corium does not validate such overrides,
 * but the operator must accept them with --own-patch.
 */
import { getValueAtPath } from "../config/path.ts";
import { K0S_DEFAULT_VRRP_ROUTER_ID } from "../config/schema/service.ts";
import { isMap } from "../k0s/merge.ts";
import { canonicalJson, isSameJson } from "../lib/core/canonical-json.ts";

/**
 * The k0s.yaml settings that Corium manages. A changed datastore is the most dangerous, because it comes up healthy but
 * empty. The others break the cluster more visibly.
 */
const MANAGED_PATHS: readonly (readonly string[])[] = [
  ["metadata", "name"],
  ["spec", "storage"],
  ["spec", "network", "provider"],
  ["spec", "network", "podCIDR"],
  ["spec", "network", "serviceCIDR"],
  ["spec", "network", "clusterDomain"],
  ["spec", "network", "dualStack"],
  ["spec", "api", "address"],
  ["spec", "api", "port"],
  ["spec", "api", "externalAddress"],
  ["spec", "api", "ca"],
  ["spec", "network", "controlPlaneLoadBalancing", "enabled"],
  ["spec", "network", "controlPlaneLoadBalancing", "keepalived", "vrrpInstances"],
];

/** The lists that a patch may extend as long as it keeps the document's entries. A patch replaces a list as a whole. */
const MANAGED_LIST_PATHS: readonly (readonly string[])[] = [
  ["spec", "api", "sans"],
  ["spec", "extensions", "helm", "repositories"],
];

/** The k0s.yaml content with `k0s.patch` applied (`config`) and without it (`plain`). */
export interface PatchedK0sConfig {
  readonly config: unknown;
  readonly plain: unknown;
}

/**
 * Returns the managed k0s.yaml paths that differ between the two configurations, and the lists from which the new patch
 * drops entries of the document.
 */
export function findManagedPathsChangedByPatch(
  running: PatchedK0sConfig,
  proposal: PatchedK0sConfig,
): readonly string[] {
  const [before, after] = [normalizeConfig(running.config), normalizeConfig(proposal.config)];
  const changed = MANAGED_PATHS.filter(
    (path) => !isSameJson(getValueAtPath(before, path), getValueAtPath(after, path)),
  );
  const lost = MANAGED_LIST_PATHS.filter((path) => {
    const known = itemsDroppedByPatch(running, path);
    return itemsDroppedByPatch(proposal, path).some((item) => !known.includes(item));
  });
  return [...changed, ...lost].map((path) => path.join("."));
}

function itemsDroppedByPatch({ config, plain }: PatchedK0sConfig, path: readonly string[]): readonly string[] {
  const itemsOf = (side: unknown): readonly string[] => {
    const list = getValueAtPath(side, path);
    return Array.isArray(list) ? list.map(canonicalJson) : [];
  };
  const kept = itemsOf(config);
  return itemsOf(plain).filter((item) => !kept.includes(item));
}

/** Returns the names of the Helm charts in a rendered ClusterConfig. */
export function listChartNames(config: unknown): readonly string[] {
  const charts = getValueAtPath(config, ["spec", "extensions", "helm", "charts"]);
  return (Array.isArray(charts) ? charts : []).flatMap((chart: unknown) =>
    isMap(chart) && typeof chart["name"] === "string" ? [chart["name"]] : [],
  );
}

const byName = (list: unknown): unknown =>
  Array.isArray(list)
    ? list.toSorted((a: unknown, b: unknown) => (nameOf(a) < nameOf(b) ? -1 : nameOf(a) > nameOf(b) ? 1 : 0))
    : list;

const nameOf = (item: unknown): string => (isMap(item) ? String(item["name"]) : "");

const asSet = (list: unknown): unknown =>
  Array.isArray(list) ? [...new Set(list.map((item) => canonicalJson(item)))].toSorted() : list;

/** Returns a normalized copy of a k0s config, so that equivalent configs compare equal. */
function normalizeConfig(config: unknown): unknown {
  const copy = structuredClone(config);
  const change = (map: unknown, key: string, transform: (value: unknown) => unknown): void => {
    if (isMap(map) && map[key] !== undefined) map[key] = transform(map[key]);
  };
  const helm = getValueAtPath(copy, ["spec", "extensions", "helm"]);
  for (const key of ["charts", "repositories"]) change(helm, key, byName);
  change(getValueAtPath(copy, ["spec", "api"]), "sans", asSet);
  const vrrp = getValueAtPath(copy, ["spec", "network", "controlPlaneLoadBalancing", "keepalived", "vrrpInstances"]);
  for (const instance of Array.isArray(vrrp) ? vrrp.filter(isMap) : []) {
    change(instance, "unicastPeers", asSet);
    instance["virtualRouterID"] ??= K0S_DEFAULT_VRRP_ROUTER_ID;
  }
  return copy;
}

/**
 * Returns true if two configs mean the same to k0s. The order of charts or names and spelled-out defaults make no
 * difference.
 */
export const isEquivalentK0sConfig = (a: unknown, b: unknown): boolean =>
  isSameJson(normalizeConfig(a), normalizeConfig(b));
