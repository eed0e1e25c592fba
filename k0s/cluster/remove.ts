/** Taking a machine that is gone for good out of its cluster, on a controller that is still there. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { callK0s } from "../call.ts";
import { readNodes } from "../nodes/drain.ts";
import { failureOf } from "../service/control.ts";
import { readLeases, readMembers } from "./ask.ts";
import { type Member, peerAddressOf } from "./members.ts";
import { parseHeartbeats } from "./parse.ts";

/** A controller renews its lease every five seconds. */
const WATCH_MS = 45_000;

/** What the cluster still has of it. */
export interface Remains {
  readonly name: string;
  readonly member?: Member;
  readonly hasNode: boolean;
  /** The other members of etcd. */
  readonly others: readonly string[];
}

/** Changes nothing, and refuses whoever shows a sign of life. For a member of etcd it takes 45 seconds. */
export async function findRemains(host: Host, name: string, hasEtcd: boolean): Promise<Result<Remains, AppError>> {
  const [members, nodes] = [hasEtcd ? await readMembers(host) : ok([]), await readNodes(host)];
  if (!members.ok) return members;
  if (!nodes.ok) return nodes;
  const isNamed = (one: { readonly name: string }): boolean => one.name.toLowerCase() === name;
  const [member, node] = [members.value.find(isNamed), nodes.value.find(isNamed)];
  const others = members.value.filter((one) => one !== member).map((one) => one.name);
  const hint = "a node that runs leaves by `cctl reset`";
  if (node?.isReady === true) return fail("alive", `${name} is Ready`, { hint });
  if (member === undefined) return ok({ name, hasNode: node !== undefined, others });
  // Without an address k0s would take this very node out.
  if (peerAddressOf(member.url) === "") return fail("etcd", `etcd names no address of ${name}`);
  const alive = await watchControllers(host);
  if (!alive.ok) return alive;
  // Counted too, since a patch may give members other names than their hosts have.
  if (alive.value.includes(name) || alive.value.length > others.length)
    return fail("alive", `${name} is at work`, { hint });
  if (alive.value.length < others.length) {
    const message = `${name} is not the only controller without a sign of life: at work are ${alive.value.join(", ")}`;
    return fail("members-silent", message, { hint: "bring the others back first" });
  }
  return ok({ name, member, hasNode: node !== undefined, others });
}

/** Host names of those that renew their lease meanwhile. */
async function watchControllers(host: Host): Promise<Result<readonly string[], AppError>> {
  const first = await readLeases(host);
  if (!first.ok) return first;
  await host.clock.sleep(WATCH_MS);
  const last = await readLeases(host);
  if (!last.ok) return last;
  const [before, after] = [parseHeartbeats(first.value), parseHeartbeats(last.value)];
  return ok([...after.keys()].filter((name) => after.get(name) !== before.get(name)));
}

/** The member goes last, so that what a cut has left is found again. */
export async function removeRemains(host: Host, { name, member, hasNode }: Remains): Promise<Result<void, AppError>> {
  const forget = (...object: string[]): string[] => [
    "kubectl",
    "delete",
    ...object,
    "--ignore-not-found",
    "--wait=false",
  ];
  const calls = hasNode ? [forget("node", name)] : [];
  if (member !== undefined) {
    calls.push(forget("etcdmembers.etcd.k0sproject.io", name), [
      "etcd",
      "leave",
      "--peer-address",
      peerAddressOf(member.url),
    ]);
  }
  for (const args of calls) {
    const ran = await callK0s(host, args, { timeoutMs: 120_000 });
    if (ran.exitCode !== 0) return fail("kubernetes", `k0s ${args.slice(0, 4).join(" ")}: ${failureOf(ran)}`);
  }
  return ok(undefined);
}
