/** Parses the controllers' Leases to find the leader and the controllers that are alive. */
import { getValueAtPath } from "../../config/path.ts";
import { parseJson } from "../../lib/core/json.ts";

/** Each controller renews its own Lease, named with this prefix and its hostname. */
const CONTROLLER_LEASE_PREFIX = "k0s-ctrl-";
/** The holder of this Lease is the leader. The name predates that use (k0s: cmd/controller). */
const LEADER_LEASE = "k0s-endpoint-reconciler";

/**
 * How long to watch a controller's Lease before it counts as down. k0s normally renews the Lease every 5 s. After a power
 * loss or a certificate's expiry, the old process has not released it, and the new process needs up to 71 s to acquire
 * it: 60 s until it expires, and 11 s until the next attempt.
 */
export const HEARTBEAT_WATCH_MS = 75_000;

/**
 * Returns the leader's hostname from `kubectl get leases -n kube-node-lease -o json`. Both kinds of Lease are held by
 * the ID of a k0s process, so the leader is the controller whose own Lease has the same holder as the leader Lease.
 */
export function parseK0sLeader(stdout: string): string | undefined {
  const leases = parseHeldLeases(stdout);
  const leaderHolder = leases.find(({ name }) => name === LEADER_LEASE)?.holder;
  if (leaderHolder === undefined) return undefined;
  const leaderLease = leases.find(
    ({ name, holder }) => name.startsWith(CONTROLLER_LEASE_PREFIX) && holder === leaderHolder,
  );
  return leaderLease?.name.slice(CONTROLLER_LEASE_PREFIX.length);
}

/**
 * Maps each controller's hostname to its Lease's resourceVersion, which changes on every renewal. A controller that
 * stops releases its Lease and is left out.
 */
export function parseControllerHeartbeats(stdout: string): ReadonlyMap<string, string> {
  const held = parseHeldLeases(stdout).filter(({ name }) => name.startsWith(CONTROLLER_LEASE_PREFIX));
  return new Map(held.map(({ name, version }) => [name.slice(CONTROLLER_LEASE_PREFIX.length), version]));
}

/** Returns the Leases that have a holder. */
function parseHeldLeases(
  stdout: string,
): readonly { readonly name: string; readonly holder: string; readonly version: string }[] {
  const items = getValueAtPath(parseJson(stdout), ["items"]);
  return (Array.isArray(items) ? items : []).flatMap((item: unknown) => {
    const holder = getValueAtPath(item, ["spec", "holderIdentity"]);
    const metadata = (key: string): string => String(getValueAtPath(item, ["metadata", key]));
    if (typeof holder !== "string" || holder === "") return [];
    return [{ name: metadata("name"), holder, version: metadata("resourceVersion") }];
  });
}
