/** What `k0s.patch` does to things that Corium models as immutable: not judged, but it must be owned. */
import { K0S_ROUTER_ID } from "../config/schema/service.ts";
import { isMap, valueAt } from "../k0s/merge.ts";
import { canonicalJson, isSame } from "./canonical.ts";

/** A changed datastore comes up healthy and empty; the others break the cluster more visibly. */
const MODELLED: readonly (readonly string[])[] = [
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

/** Lists that a patch may add to, while what the document has in them must stay: a patch puts its own in their place. */
const LISTS: readonly (readonly string[])[] = [
  ["spec", "api", "sans"],
  ["spec", "extensions", "helm", "repositories"],
];

/** k0s.yaml as it is rendered, and as the document alone would have it. */
export interface Patched {
  readonly config: unknown;
  readonly plain: unknown;
}

/** Paths in k0s.yaml that the two configurations have differently, or where the new patch loses what the document has. */
export function changedOverrides(running: Patched, proposal: Patched): readonly string[] {
  const [before, after] = [normalConfig(running.config), normalConfig(proposal.config)];
  const changed = MODELLED.filter((path) => !isSame(valueAt(before, path), valueAt(after, path)));
  const lost = LISTS.filter((path) => {
    const known = lostBy(running, path);
    return lostBy(proposal, path).some((item) => !known.includes(item));
  });
  return [...changed, ...lost].map((path) => path.join("."));
}

function lostBy({ config, plain }: Patched, path: readonly string[]): readonly string[] {
  const itemsOf = (side: unknown): readonly string[] => {
    const list = valueAt(side, path);
    return Array.isArray(list) ? list.map(canonicalJson) : [];
  };
  const kept = itemsOf(config);
  return itemsOf(plain).filter((item) => !kept.includes(item));
}

/** Charts by name in a rendered ClusterConfig. */
export function chartNames(config: unknown): readonly string[] {
  const charts = valueAt(config, ["spec", "extensions", "helm", "charts"]);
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

/** A copy in which what says the same to k0s is the same. */
function normalConfig(config: unknown): unknown {
  const copy = structuredClone(config);
  const change = (map: unknown, key: string, by: (value: unknown) => unknown): void => {
    if (isMap(map) && map[key] !== undefined) map[key] = by(map[key]);
  };
  const helm = valueAt(copy, ["spec", "extensions", "helm"]);
  for (const key of ["charts", "repositories"]) change(helm, key, byName);
  change(valueAt(copy, ["spec", "api"]), "sans", asSet);
  const vrrp = valueAt(copy, ["spec", "network", "controlPlaneLoadBalancing", "keepalived", "vrrpInstances"]);
  for (const instance of Array.isArray(vrrp) ? vrrp.filter(isMap) : []) {
    change(instance, "unicastPeers", asSet);
    instance["virtualRouterID"] ??= K0S_ROUTER_ID;
  }
  return copy;
}

/** The same to k0s: another order of charts or names, and a default that is spelt out, are no change. */
export const isSameConfig = (a: unknown, b: unknown): boolean => isSame(normalConfig(a), normalConfig(b));
