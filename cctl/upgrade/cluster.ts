/** The cluster around the nodes that are upgraded, asked through whichever of its controllers answers. */
import type { UpgradeClusterAnswer } from "../../api/upgrade-cluster.ts";
import type { DrainAnswer, NodeAnswer } from "../../api/wire.ts";
import { heldBy } from "../../k0s/cluster/lease.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import type { ApiAnswer, Client } from "../client/client.ts";
import type { Context } from "../cli/context.ts";
import { lostForMs, progress, retryEveryMs } from "../client/follow.ts";
import { type Controller, checkMembers } from "../cluster/controllers.ts";
import { readUpgrade, say } from "./check.ts";
import type { Named, Wish } from "./model.ts";
import { isClustered, isController, isWorker, nodeNameOf } from "./plan.ts";
import { patienceMs, watchOperation } from "./watch.ts";

/** How long a cluster gets to be itself again after one of its controllers was away. */
const RECOVER_MS = 5 * 60_000;
/** For staging, and for a drain of ten minutes. */
const PREPARE_SECONDS = 30 * 60;
/** Refusals that may be over in a moment. */
const PASSING = ["unreachable", "busy", "kubernetes", "etcd", "members-silent", "address-unheld"];

export interface Cluster {
  readonly context: Context;
  readonly wish: Wish;
  /** Those that were named, to be upgraded or with `--via`; at least one. */
  readonly controllers: readonly Named[];
  /** Its nodes among those to be upgraded. */
  readonly members: readonly Named[];
  /** The same for the same command of the same operator, so that one that was cut gets its Lease back. */
  readonly run: string;
  /** As it was at the beginning. */
  readonly first: UpgradeClusterAnswer;
}

/** Undefined where none is to be asked. Refuses nodes of several clusters, and a cluster that somebody else upgrades. */
export async function findCluster(
  context: Context,
  wish: Wish,
  { nodes, via }: { readonly nodes: readonly Named[]; readonly via: readonly Named[] },
): Promise<Result<Cluster | undefined, AppError>> {
  const stranger = via.find((one) => !isController(one));
  if (stranger !== undefined)
    return fail("not-a-controller", `--via ${stranger.client.label} is no controller of a cluster`);
  const members = nodes.filter(isClustered);
  const others = via.filter(({ client }) => !nodes.some((one) => one.client.label === client.label));
  const controllers = [...others, ...members.filter(isController)];
  if (wish.isClusterIgnored || members.length === 0 || controllers.length === 0) return ok(undefined);

  const said: Controller[] = [];
  let first: UpgradeClusterAnswer | undefined;
  let silence: AppError | undefined;
  for (const { client, node } of controllers) {
    const answer = await client.get("/v1/upgrade/cluster");
    const cluster = answer.ok ? (answer.value.json as UpgradeClusterAnswer) : undefined;
    if (!answer.ok) silence ??= answer.error;
    first ??= cluster;
    said.push({ label: client.label, hostname: node.hostname, ...(cluster && { controlPlane: cluster.controlPlane }) });
  }
  if (first === undefined) {
    return fail("no-answer", "no controller can say how the cluster stands", {
      ...(silence && { cause: silence }),
      hint: "name one that works with --via; --ignore-cluster goes on without the Lease, a drain and a look at etcd",
    });
  }
  const together = checkMembers(said);
  if (!together.ok && together.error.code !== "not-all") return together;
  const { nodes: known, lease } = first;
  const foreign = members.find((one) => isWorker(one) && !known.some(({ name }) => name === nodeNameOf(one)));
  if (foreign !== undefined) {
    return fail("other-cluster", `${foreign.client.label} is no node of the cluster of ${said[0]?.label}`);
  }
  const labels = nodes.map(({ client }) => client.label).toSorted();
  const run = sha256Of(JSON.stringify([nodes[0]?.client.own, labels])).slice(0, 8);
  if (lease !== undefined && !lease.holder.endsWith(run)) {
    return heldBy({ holder: lease.holder, untilMs: Date.parse(lease.until) });
  }
  return ok({ context, wish, controllers, members, run, first });
}

/** Tries each controller in turn, and all of them again while the cluster may still be recovering. */
async function ask<T>(
  { context, controllers }: Cluster,
  call: (client: Client) => Promise<Result<T, AppError>>,
  forMs = RECOVER_MS,
): Promise<Result<T, AppError>> {
  const { clock, io } = context;
  const untilMs = clock.monotonicMs() + forMs;
  const show = progress(context);
  let last: Result<T, AppError> = fail("no-answer", "no controller is named");
  try {
    for (;;) {
      for (const { client } of controllers) {
        last = await call(client);
        if (last.ok || !PASSING.includes(last.error.code)) return last;
        show(`waiting: ${last.error.message}`);
        // Every controller that can tell at all would tell the same.
        if (last.error.code === "members-silent") break;
      }
      if (clock.monotonicMs() >= untilMs) return last;
      await clock.sleep(retryEveryMs, io.signal);
    }
  } finally {
    show(undefined);
  }
}

const post = (cluster: Cluster, path: string, body: object, forMs?: number): Promise<Result<ApiAnswer, AppError>> =>
  ask(cluster, (client) => client.post(path, body), forMs);

export async function readCluster(cluster: Cluster): Promise<Result<UpgradeClusterAnswer, AppError>> {
  const answer = await ask(cluster, (client) => client.get("/v1/upgrade/cluster"));
  return answer.ok ? ok(answer.value.json as UpgradeClusterAnswer) : answer;
}

/** For as long as one node's turn can take: while the only controller reboots, nobody could renew it. */
export const holdLease = (cluster: Cluster): Promise<Result<unknown, AppError>> =>
  post(cluster, "/v1/upgrade/lease", { run: cluster.run, seconds: PREPARE_SECONDS + patienceMs(cluster.wish) / 1000 });

/** `forMs`: how long the others are waited for. */
export const checkSpared = (cluster: Cluster, one: Named, forMs?: number): Promise<Result<unknown, AppError>> =>
  post(cluster, "/v1/upgrade/spare", { controller: one.node.hostname }, forMs);

export async function drain(cluster: Cluster, one: Named): Promise<Result<unknown, AppError>> {
  const { context } = cluster;
  const body = { node: nodeNameOf(one) };
  say(context, one.client, "is being drained");
  const cordoned = await post(cluster, "/v1/lifecycle/cordon?upgrade=true", body);
  if (!cordoned.ok) return cordoned;
  return ask(cluster, async (client) => {
    const begun = await client.post("/v1/lifecycle/drain", body);
    return begun.ok ? watchOperation(context, client, (begun.value.json as DrainAnswer).operation, lostForMs) : begun;
  });
}

/** Until a controller has the virtual address, or has heard another machine answer for it. */
export function awaitAddress(cluster: Cluster, vip: string): Promise<Result<void, AppError>> {
  return ask(cluster, async (client) => {
    const answer = await client.get("/v1/node");
    if (!answer.ok) return answer;
    const { holder, state } = (answer.value.json as NodeAnswer).ha ?? {};
    if (state !== "contested" && (holder === true || state === "elsewhere")) return ok(undefined);
    return fail(
      "address-unheld",
      `the virtual address ${vip} has ${state === "contested" ? "several holders" : "no holder"}`,
    );
  });
}

/** Takes back the cordons of upgrades, also those that an earlier run has left. Only for who holds the Lease. */
export async function uncordon(cluster: Cluster, nodes: readonly Named[]): Promise<Result<void, AppError>> {
  const now = await readCluster(cluster);
  if (!now.ok) return now;
  for (const one of nodes) {
    const node = nodeNameOf(one);
    if (!now.value.nodes.some(({ name, cordon }) => name === node && cordon === "upgrade")) continue;
    const undone = await post(cluster, "/v1/lifecycle/cordon?undo=true", { node });
    if (!undone.ok) return undone;
    say(cluster.context, one.client, "takes pods again");
  }
  return ok(undefined);
}

/** Uncordons and gives the Lease back, unless one of `doubtful` may still be in its trial: then both go on protecting it. */
export async function leave(cluster: Cluster, doubtful: readonly Named[]): Promise<Result<unknown, AppError>> {
  for (const { client } of doubtful) {
    const status = await readUpgrade(client);
    if (!status.ok) return status;
    if (status.value.operation?.kind === "upgrade") return fail("busy", `${client.label} is in its trial`);
  }
  const held = await holdLease(cluster);
  // Whoever has it now may have cordoned them.
  if (!held.ok) return held.error.code === "lease-held" ? ok(undefined) : held;
  const undone = await uncordon(cluster, cluster.members);
  return undone.ok ? post(cluster, "/v1/upgrade/lease/release", { run: cluster.run }) : undone;
}

/** An earlier run has left its Lease or a cordon. */
export const hasLeftovers = ({ first, members }: Cluster): boolean =>
  first.lease !== undefined ||
  first.nodes.some(({ name, cordon }) => cordon === "upgrade" && members.some((one) => nodeNameOf(one) === name));
