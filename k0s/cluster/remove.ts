/** Removes a permanently lost machine from its cluster. Runs on a surviving controller. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { runK0sCommand } from "../call.ts";
import { readClusterNodes } from "../nodes/drain.ts";
import { describeK0sFailure } from "../service/control.ts";
import { readNodeLeasesJson, readEtcdMembers } from "./query.ts";
import { type EtcdMember, describeMachineRemoval, etcdQuorumSize, hostOfPeerUrl } from "./members.ts";
import { HEARTBEAT_WATCH_MS, parseControllerHeartbeats } from "./parse.ts";
import { removeEtcdMember } from "./leave.ts";

/** The records that the cluster still has of a lost machine: its etcd member and its Node object. */
export interface LostNodeRecords {
  readonly name: string;
  readonly member?: EtcdMember;
  readonly hasNode: boolean;
  /** The names of the other etcd members. */
  readonly others: readonly string[];
  /** Those of `others` that are down too. It is checked only if the machine is an etcd member. */
  readonly silent: readonly string[];
}

/**
 * Finds the cluster's records of a lost machine without changing anything, and refuses if the machine is still alive.
 * For an etcd member this takes 75 seconds.
 */
export async function planLostNodeRemoval(
  host: Host,
  name: string,
  hasEtcd: boolean,
): Promise<Result<LostNodeRecords, AppError>> {
  const [members, nodes] = [hasEtcd ? await readEtcdMembers(host) : ok([]), await readClusterNodes(host)];
  if (!members.ok) {
    const hint = "if `cctl status NODE` shows that etcd has lost quorum, first run `cctl cluster recover NODE`";
    return fail(members.error.code, members.error.message, { hint });
  }
  if (!nodes.ok) return nodes;
  const isNamed = (one: { readonly name: string }): boolean => one.name.toLowerCase() === name;
  const [member, node] = [members.value.find(isNamed), nodes.value.find(isNamed)];
  const others = members.value.filter((one) => one !== member).map((one) => one.name);
  const hint = `to remove a node that is still running, ${describeMachineRemoval(name)}; without a cluster file, use \`cctl reset\``;
  if (node?.isReady === true) return fail("alive", `node ${name} is still Ready`, { hint });
  if (member === undefined) return ok({ name, hasNode: node !== undefined, others, silent: [] });
  // Without an address, `k0s etcd leave` would remove this node itself.
  if (hostOfPeerUrl(member.url) === "") return fail("etcd", `etcd has no peer address for ${name}`);
  const alive = await findLiveControllers(host);
  if (!alive.ok) return alive;
  // The counts are compared too, because k0s.patch may give members names that differ from their hostnames.
  if (alive.value.includes(name) || alive.value.length > others.length)
    return fail("alive", `controller ${name} is still running`, { hint });
  const silent = alive.value.length === others.length ? ok([]) : checkOthersDown(name, others, alive.value);
  return silent.ok ? ok({ name, member, hasNode: node !== undefined, others, silent: silent.value }) : silent;
}

/**
 * Returns the other members that are down too, if `name` can be removed nevertheless. Every running controller must be
 * identified as another member, and together they must be a quorum without any help from a silent one.
 */
function checkOthersDown(
  name: string,
  others: readonly string[],
  alive: readonly string[],
): Result<readonly string[], AppError> {
  const silent = others.filter((other) => !alive.includes(other.toLowerCase()));
  const unidentified = alive.filter((one) => !others.some((other) => other.toLowerCase() === one));
  const quorum = etcdQuorumSize(others.length + 1);
  if (unidentified.length === 0 && alive.length >= quorum) return ok(silent);
  const message = `other controllers besides ${name} are also down; still running: ${alive.join(", ") || "none"}`;
  const detail =
    unidentified.length > 0
      ? `etcd has no member named ${unidentified.join(" or ")}, so member ${name} may belong to a running controller`
      : `removing a member needs ${quorum} running controllers of ${others.length + 1}`;
  return fail("members-silent", message, {
    details: [detail],
    hint: "bring the other controllers back first; `cctl status` shows which are unreachable",
  });
}

/** Returns the hostnames of the controllers that renew their Lease during the watch period. */
async function findLiveControllers(host: Host): Promise<Result<readonly string[], AppError>> {
  const first = await readNodeLeasesJson(host);
  if (!first.ok) return first;
  await host.clock.sleep(HEARTBEAT_WATCH_MS);
  const last = await readNodeLeasesJson(host);
  if (!last.ok) return last;
  const [before, after] = [parseControllerHeartbeats(first.value), parseControllerHeartbeats(last.value)];
  return ok([...after.keys()].filter((name) => after.get(name) !== before.get(name)));
}

/**
 * Deletes a lost machine's Node object and etcd member. The member goes last, so that a retry after an interruption
 * finds what is left.
 */
export async function removeLostNode(
  host: Host,
  { name, member, hasNode }: LostNodeRecords,
): Promise<Result<void, AppError>> {
  const deleteArgs = (...object: string[]): string[] => [
    "kubectl",
    "delete",
    ...object,
    "--ignore-not-found",
    "--wait=false",
  ];
  const calls = hasNode ? [deleteArgs("node", name)] : [];
  if (member !== undefined) calls.push(deleteArgs("etcdmembers.etcd.k0sproject.io", name));
  for (const args of calls) {
    const result = await runK0sCommand(host, args, { timeoutMs: 120_000 });
    if (result.exitCode !== 0)
      return fail("kubernetes", `k0s ${args.slice(0, 4).join(" ")}: ${describeK0sFailure(result)}`);
  }
  const left = member === undefined ? undefined : await removeEtcdMember(host, hostOfPeerUrl(member.url));
  if (left === undefined || left.exitCode === 0) return ok(undefined);
  return fail("kubernetes", `k0s etcd leave: ${describeK0sFailure(left)}`);
}
