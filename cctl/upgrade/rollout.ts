/**
 * An upgrade or a rollback from the check to the end: every node is checked, one plan is shown and one question asked; then
 * each has its turn, until the first one fails.
 */
import { type AppError, appError, formatError } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { agree } from "../client/agree.ts";
import { printValue } from "../client/answers.ts";
import type { Context } from "../cli/context.ts";
import { printable } from "../output/printable.ts";
import { rolloutText } from "./output.ts";
import { tellOfBackup, withBackup, withoutBackup } from "./backup.ts";
import { awaitRunning, checkAll, isUrl, reachAll, say } from "./check.ts";
import {
  type Cluster,
  awaitAddress,
  checkSpared,
  findCluster,
  hasLeftovers,
  holdLease,
  leave,
  readCluster,
  uncordon,
} from "./cluster.ts";
import type { Checked, Named, Outcome, Planned, Wish } from "./model.ts";
import { backupMakers, checkWorkers, inOrder, isController, isWorker } from "./plan.ts";
import { outcomeOf, takeTurn } from "./turn.ts";
import { type BundleFile, readBundleFile } from "./upload.ts";

/** What is known so far; a node that is not in `outcomes` is untouched. */
interface Progress {
  nodes: readonly Checked[];
  readonly outcomes: Map<string, Outcome>;
  /** The Lease or a cordon may be this command's. */
  hasHold: boolean;
}

export async function rollOut(context: Context, wish: Wish): Promise<Result<void, AppError>> {
  const progress: Progress = { nodes: [], outcomes: new Map(), hasHold: false };
  const done = await run(context, wish, progress);
  const rows = progress.nodes.map(({ client: { label }, plan }) => ({
    node: label,
    outcome: progress.outcomes.get(label) ?? "untouched",
    plan,
  }));
  if (context.output !== "text" && rows.length > 0) printValue(context, rows);
  if (done.ok || rows.length === 1 || rows.every(({ outcome }) => outcome === "untouched" || outcome === "unchanged")) {
    return done;
  }
  const details = rows.map(({ node, outcome }) => `${node}: ${BECAME[outcome]}`);
  const hint = "the same command leaves out those that are done";
  return err(appError(done.error.code, "the upgrade has stopped", { cause: done.error, details, hint }));
}

const BECAME: Readonly<Record<Outcome, string>> = {
  unchanged: "done before",
  untouched: "untouched",
  staged: "has it staged, and runs its old release",
  good: "done",
  back: "failed, and is back on its old release",
  failed: "failed",
  unknown: "not known; it goes on by itself",
};

async function run(context: Context, wish: Wish, progress: Progress): Promise<Result<void, AppError>> {
  const { bundle } = wish;
  const file = bundle === undefined || isUrl(bundle) ? ok(undefined) : await readBundleFile(context, bundle);
  if (!file.ok) return file;
  const nodes = await reachAll(context, wish.addresses);
  if (!nodes.ok) return nodes;
  progress.nodes = nodes.value;
  const via = await reachAll(context, wish.via);
  if (!via.ok) return via;
  const targets = nodes.value.flatMap(({ status }) => status.target?.digest ?? []);
  const waited = await awaitAll(context, wish, progress);
  // After a trial that failed there may be a cordon and a Lease to take back.
  if (!waited.ok && waited.error.code !== "rolled-back") return waited;
  const found = await findCluster(context, wish, { nodes: progress.nodes, via: via.value });
  if (!found.ok) return waited.ok ? found : waited;
  const cluster = found.value;
  progress.hasHold = cluster !== undefined && !wish.isDryRun && !wish.isStageOnly && hasLeftovers(cluster);
  const done = waited.ok
    ? await checkAndGo({ context, wish, cluster, progress }, { file: file.value, targets })
    : waited;
  if (cluster === undefined || !progress.hasHold) return done;
  const isDoubtful = ({ client, status }: Named): boolean =>
    status.operation !== undefined || ["unknown", "failed"].includes(progress.outcomes.get(client.label) ?? "");
  const left = await leave(cluster, cluster.members.filter(isDoubtful));
  if (left.ok) return done;
  const stays = appError(left.error.code, "the Lease is still held, and a node that was drained stays cordoned", {
    cause: left.error,
    hint: "cctl upgrade of the same nodes takes both back",
  });
  if (done.ok) return err(stays);
  context.io.err(`cctl: ${printable(formatError(stays), "line-feeds")}\n`);
  return done;
}

async function awaitAll(context: Context, wish: Wish, progress: Progress): Promise<Result<void, AppError>> {
  for (const [at, named] of progress.nodes.entries()) {
    const now = await awaitRunning(context, named, wish);
    if (!now.ok) {
      progress.outcomes.set(named.client.label, outcomeOf(now.error));
      return now;
    }
    progress.nodes = progress.nodes.with(at, now.value);
  }
  return ok(undefined);
}

interface Rollout {
  readonly context: Context;
  readonly wish: Wish;
  readonly cluster: Cluster | undefined;
  readonly progress: Progress;
}

async function checkAndGo(
  rollout: Rollout,
  given: { readonly file: BundleFile | undefined; readonly targets: readonly string[] },
): Promise<Result<void, AppError>> {
  const { context, wish, cluster, progress } = rollout;
  const checked = await checkAll(context, progress.nodes, { wish, ...given });
  if (!checked.ok) return checked;
  progress.nodes = checked.value;
  for (const { client } of checked.value.filter(({ plan }) => plan === undefined)) {
    progress.outcomes.set(client.label, "unchanged");
    say(context, client, "runs this release already, nothing to do");
  }
  const planned = checked.value.filter((one): one is Planned => one.plan !== undefined);
  const order = inOrder(planned, cluster?.first.controlPlane.leader);
  if (order.length === 0) return ok(undefined);
  const fits = wish.isStageOnly || wish.isClusterIgnored ? ok(undefined) : await checkCluster(rollout, order);
  if (!fits.ok) return fits;

  const makers = backupMakers(order, cluster?.controllers ?? [], wish);
  const text = rolloutText(order, { wish, makers, cluster: cluster?.first, paint: context.paint });
  if (context.output === "text") context.io.out(text);
  else if (context.io.ask !== undefined && !context.isAgreed && !wish.isDryRun) context.io.err(text);
  if (wish.isDryRun) return ok(undefined);
  const verb = wish.way === "rollback" ? "Roll back" : wish.isStageOnly ? "Stage this on" : "Upgrade";
  const agreed = await agree(context, `${verb} ${order.map(({ client }) => client.label).join(", ")}`);
  return agreed.ok ? goThrough(wish.isStageOnly ? { ...rollout, cluster: undefined } : rollout, order, makers) : agreed;
}

async function checkCluster(
  { cluster, progress }: Rollout,
  order: readonly Planned[],
): Promise<Result<unknown, AppError>> {
  const controllers = (cluster?.controllers ?? []).map(
    (named) => progress.nodes.find(({ client }) => client === named.client) ?? named,
  );
  const unnamed = (cluster?.first.controlPlane.members.length ?? 0) - controllers.length;
  const versions = checkWorkers(order.filter(isWorker), controllers, unnamed);
  const first = order.find(isController);
  return versions.ok && cluster !== undefined && first !== undefined ? checkSpared(cluster, first, 0) : versions;
}

async function goThrough(
  { context, wish, cluster, progress }: Rollout,
  order: readonly Planned[],
  makers: readonly Planned[],
): Promise<Result<void, AppError>> {
  let left = order;
  if (cluster !== undefined && hasLeftovers(cluster)) {
    // The pods of the next one may need the node that an earlier run has left cordoned.
    const held = await holdLease(cluster);
    const opened = held.ok ? await uncordon(cluster, cluster.members) : held;
    if (!opened.ok) return opened;
  }
  for (;;) {
    const [next, ...rest] = left;
    if (next === undefined) return ok(undefined);
    const isMaker = makers.includes(next);
    const own = isMaker ? await withBackup(context, wish) : ok(withoutBackup(wish, next));
    if (!own.ok) return own;
    const held = cluster === undefined ? ok(undefined) : await holdLease(cluster);
    if (!held.ok) return held;
    progress.hasHold ||= cluster !== undefined;
    const { outcome, error } = await takeTurn(context, next, { wish: own.value, cluster });
    if (isMaker && outcome !== "unknown") await tellOfBackup(context, next);
    progress.outcomes.set(next.client.label, outcome);
    if (error !== undefined) return err(error);
    left = rest;
    if (cluster === undefined || !isController(next) || rest.length === 0) continue;
    const { ha } = next.node;
    const hasAddress = ha === undefined ? ok(undefined) : await awaitAddress(cluster, ha.vip);
    // An election may have come in between.
    const now = hasAddress.ok ? await readCluster(cluster) : hasAddress;
    if (!now.ok) return now;
    left = inOrder(rest, now.value.controlPlane.leader);
  }
}
