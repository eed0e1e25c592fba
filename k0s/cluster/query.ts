/** Queries the cluster's controllers and etcd members. Runs on a controller. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { runK0sCommand } from "../call.ts";
import { describeK0sFailure, waitForCondition, type K0sWaitContext } from "../service/control.ts";
import { removeEtcdMember } from "./leave.ts";
import type { ControlPlaneMembers } from "./model.ts";
import { type EtcdMember, findOwnEtcdMember, parseEtcdMembers, hostOfPeerUrl } from "./members.ts";
import { parseK0sLeader } from "./parse.ts";

/**
 * Allows for a cold start of the 250 MB k0s binary from a slow disk during an etcd election. cctl waits twice as long.
 */
const QUERY_TIMEOUT_MS = 25_000;
/** A restarted member must first catch up with the others. */
const MEMBERS_TIMEOUT_MS = 5 * 60_000;

/**
 * Lists the etcd members that have finished joining. A member that is still joining has no name, no vote and no data.
 */
export async function readEtcdMembers(host: Host): Promise<Result<readonly EtcdMember[], AppError>> {
  const members = await listMembers(host);
  return members.ok ? ok(members.value.filter(({ name }) => name !== "")) : members;
}

/**
 * Lists the peer addresses of etcd members that have started joining and not finished. That lasts a second or two, or
 * forever if the join was interrupted.
 */
export async function readJoiningEtcdPeers(host: Host): Promise<Result<readonly string[], AppError>> {
  const members = await listMembers(host);
  if (!members.ok) return members;
  const addresses = members.value.filter(({ name }) => name === "").map(({ url }) => hostOfPeerUrl(url));
  // Without an address, `k0s etcd leave` would remove this node itself.
  return ok(addresses.filter((address) => address !== ""));
}

/**
 * Removes a half-joined member from etcd. Pass only an address from `readJoiningEtcdPeers`, because etcd removes any
 * member it is given.
 */
export async function removeJoiningEtcdPeer(host: Host, peerAddress: string): Promise<Result<void, AppError>> {
  const result = await removeEtcdMember(host, peerAddress, QUERY_TIMEOUT_MS);
  return result.exitCode === 0 ? ok(undefined) : fail("etcd", `k0s etcd leave: ${describeK0sFailure(result)}`);
}

async function listMembers(host: Host): Promise<Result<readonly EtcdMember[], AppError>> {
  const result = await runK0sCommand(host, ["etcd", "member-list"], { timeoutMs: QUERY_TIMEOUT_MS });
  if (result.exitCode !== 0) return fail("etcd", `k0s etcd member-list: ${describeK0sFailure(result)}`);
  const members = parseEtcdMembers(result.stdout);
  return members === undefined ? fail("etcd", "failed to parse the output of k0s etcd member-list") : ok(members);
}

/** Returns kubectl's JSON for the Leases of the controllers, their leader and the kubelets. */
export async function readNodeLeasesJson(host: Host): Promise<Result<string, AppError>> {
  const args = ["kubectl", "get", "leases", "-n", "kube-node-lease", "-o", "json"];
  const result = await runK0sCommand(host, args, { timeoutMs: QUERY_TIMEOUT_MS });
  return result.exitCode === 0
    ? ok(result.stdout)
    : fail("kubernetes", `k0s kubectl get leases: ${describeK0sFailure(result)}`);
}

/**
 * Lists the controllers and identifies this node and the leader among them. An error may only mean that k0s is down.
 */
export async function readControlPlaneMembers(
  host: Host,
  own: { readonly hostname: string; readonly peerAddress?: string },
): Promise<Result<ControlPlaneMembers, AppError>> {
  const members = await readEtcdMembers(host);
  if (!members.ok) return members;
  const leases = await readNodeLeasesJson(host);
  const leader = leases.ok ? parseK0sLeader(leases.value) : undefined;
  const self = findOwnEtcdMember(members.value, own)?.name;
  return ok({
    members: members.value.map(({ name }) => name),
    ...(self === undefined ? {} : { self }),
    ...(leader === undefined ? {} : { leader }),
  });
}

/** Waits after a restart until etcd, queried through this node, lists all the members that it had before. */
export function waitForEtcdMembers(
  context: K0sWaitContext,
  wanted: readonly string[],
): Promise<Result<void, AppError>> {
  return waitForCondition(context, {
    what: "etcd to have all of its members",
    timeoutMs: MEMBERS_TIMEOUT_MS,
    unit: "k0scontroller",
    probe: async () => {
      const members = await readEtcdMembers(context.host);
      if (!members.ok) return ok(members.error.message);
      const missing = wanted.filter((name) => !members.value.some((member) => member.name === name));
      return ok(missing.length === 0 ? undefined : `missing: ${missing.join(", ")}`);
    },
  });
}
