/** Who leads and who is at work, as the leases of the controllers say it. */
import { parseJson } from "../../lib/core/json.ts";
import { valueAt } from "../merge.ts";

/** Each controller renews a lease of its own. */
const CONTROLLER_LEASE = "k0s-ctrl-";
/** Who holds this one leads. The name is older than what it is used for now (k0s: cmd/controller). */
const LEADER_LEASE = "k0s-endpoint-reconciler";

/**
 * `kubectl get leases -n kube-node-lease -o json`: both kinds of lease are held by the id of a run of k0s, so that the
 * leader is the controller whose own lease has the same holder.
 */
export function parseLeader(stdout: string): string | undefined {
  const leases = leasesOf(stdout);
  const leading = leases.find(({ name }) => name === LEADER_LEASE)?.holder;
  if (leading === undefined) return undefined;
  const own = leases.find(({ name, holder }) => name.startsWith(CONTROLLER_LEASE) && holder === leading);
  return own?.name.slice(CONTROLLER_LEASE.length);
}

/** By host name, what changes whenever a controller renews its lease. One that stops gives it back, and is left out. */
export function parseHeartbeats(stdout: string): ReadonlyMap<string, string> {
  const held = leasesOf(stdout).filter(({ name }) => name.startsWith(CONTROLLER_LEASE));
  return new Map(held.map(({ name, version }) => [name.slice(CONTROLLER_LEASE.length), version]));
}

/** Those that have a holder. */
function leasesOf(
  stdout: string,
): readonly { readonly name: string; readonly holder: string; readonly version: string }[] {
  const items = valueAt(parseJson(stdout), ["items"]);
  return (Array.isArray(items) ? items : []).flatMap((item: unknown) => {
    const holder = valueAt(item, ["spec", "holderIdentity"]);
    const metadata = (key: string): string => String(valueAt(item, ["metadata", key]));
    if (typeof holder !== "string" || holder === "") return [];
    return [{ name: metadata("name"), holder, version: metadata("resourceVersion") }];
  });
}
