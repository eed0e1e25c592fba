/** One node's turn: the release is written to its other slot, its pods are moved away, and it boots the release once. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { describeRelease } from "../../supervisor/status/upgrade-lines.ts";
import type { Context } from "../cli/context.ts";
import { readPlan, readUpgrade, say } from "./check.ts";
import { type Cluster, checkSpared, drain, holdLease, uncordon } from "./cluster.ts";
import { type Outcome, type Planned, TRIAL_ROUTES, type Wish } from "./model.ts";
import { drainOf, isClustered, isController } from "./plan.ts";
import { patienceMs, runOperation } from "./watch.ts";

export async function takeTurn(
  context: Context,
  one: Planned,
  { wish, cluster: given }: { readonly wish: Wish; readonly cluster: Cluster | undefined },
): Promise<{ readonly outcome: Outcome; readonly error?: AppError }> {
  const cluster = isClustered(one) ? given : undefined;
  const staged = await stage(context, one, wish, cluster !== undefined);
  if (!staged.ok) return { outcome: outcomeOf(staged.error), error: staged.error };
  if (wish.isStageOnly) return { outcome: "staged" };
  const prepared = cluster === undefined ? ok(undefined) : await prepare(cluster, one);
  if (!prepared.ok) return { outcome: wish.way === "apply" ? "staged" : "untouched", error: prepared.error };
  const booted = await boot(context, one, wish);
  if (!booted.ok) return { outcome: outcomeOf(booted.error), error: booted.error };
  const opened = cluster === undefined ? ok(undefined) : await uncordon(cluster, [one]);
  return { outcome: "good", ...(opened.ok ? {} : { error: opened.error }) };
}

export function outcomeOf({ code }: AppError): Outcome {
  if (code === "rolled-back") return "back";
  return code === "unreachable" || code === "interrupted" ? "unknown" : "failed";
}

/** What matters at the moment of the reboot is asked last: a drain takes minutes. */
async function prepare(cluster: Cluster, one: Planned): Promise<Result<unknown, AppError>> {
  const drained = drainOf(one, cluster.first, cluster.wish) === true ? await drain(cluster, one) : ok(undefined);
  const spared = drained.ok && isController(one) ? await checkSpared(cluster, one) : drained;
  return spared.ok ? holdLease(cluster) : spared;
}

/** Afterwards the other slot has the release that was agreed to, and a member of a cluster has nothing against starting it. */
async function stage(
  context: Context,
  { client, plan }: Planned,
  wish: Wish,
  isInCluster: boolean,
): Promise<Result<void, AppError>> {
  if (wish.bundle !== undefined) {
    const staged = await runOperation(context, client, {
      kind: "stage",
      path: "/v1/upgrade/stage",
      body: wish.consent,
    });
    if (!staged.ok) return staged;
  }
  // A dry run of the start spares a drain that would be in vain. Without one, the start itself refuses just as well.
  const isTriedDry = wish.way === "rollback" || (isInCluster && !wish.isStageOnly);
  const now = isTriedDry ? await readPlan(client, TRIAL_ROUTES[wish.way], wish.trial) : await readUpgrade(client);
  if (!now.ok) return now;
  const there = "to" in now.value ? now.value.to : now.value.target;
  if (there?.digest !== plan.to.digest) {
    const has = there === undefined ? "no release" : describeRelease(there);
    return fail("overtaken", `${client.label} has ${has} in its other slot, not ${describeRelease(plan.to)}`, {
      hint: `somebody else upgrades it too: cctl audit ${client.name} says who`,
    });
  }
  if (wish.bundle !== undefined) say(context, client, `${describeRelease(plan.to)} is staged`);
  return ok(undefined);
}

/** Ends well only when the node keeps to the release that was agreed to. */
async function boot(context: Context, { client, plan }: Planned, wish: Wish): Promise<Result<void, AppError>> {
  say(context, client, `reboots into ${describeRelease(plan.to)}`);
  const request = { kind: "upgrade", path: TRIAL_ROUTES[wish.way], body: wish.trial } as const;
  const tried = await runOperation(context, client, request, patienceMs(wish));
  if (!tried.ok && tried.error.code === "rolled-back") {
    return fail("rolled-back", `${client.label} is back on ${describeRelease(plan.from)}`, { cause: tried.error });
  }
  if (!tried.ok) return tried;
  const status = await readUpgrade(client);
  if (!status.ok) return status;
  const { running } = status.value;
  if (running.digest !== plan.to.digest) {
    return fail("overtaken", `${client.label} runs ${describeRelease(running)}, not ${describeRelease(plan.to)}`, {
      hint: `cctl operations ${client.name} and cctl audit ${client.name} say how that came`,
    });
  }
  say(context, client, `runs ${describeRelease(running)}, marked good`);
  return ok(undefined);
}
