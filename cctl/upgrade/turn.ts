/** Upgrades one node: writes the release to its other slot, drains it, and trial-boots the release. */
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
  { wish, cluster: knownCluster }: { readonly wish: Wish; readonly cluster: Cluster | undefined },
): Promise<{ readonly outcome: Outcome; readonly error?: AppError }> {
  const cluster = isClustered(one) ? knownCluster : undefined;
  const staged = await stage(context, one, wish, cluster !== undefined);
  if (!staged.ok) return { outcome: outcomeOf(staged.error), error: staged.error };
  if (wish.isStageOnly) return { outcome: "staged" };
  const prepared = cluster === undefined ? ok(undefined) : await prepareForReboot(cluster, one);
  if (!prepared.ok) return { outcome: wish.way === "apply" ? "staged" : "untouched", error: prepared.error };
  const booted = await trialBoot(context, one, wish);
  if (!booted.ok) return { outcome: outcomeOf(booted.error), error: booted.error };
  const uncordoned = cluster === undefined ? ok(undefined) : await uncordon(cluster, [one]);
  return { outcome: "good", ...(uncordoned.ok ? {} : { error: uncordoned.error }) };
}

export function outcomeOf({ code }: AppError): Outcome {
  if (code === "rolled-back") return "back";
  return code === "unreachable" || code === "interrupted" ? "unknown" : "failed";
}

/**
 * Drains the node first, which takes minutes, and only then runs the checks that must hold at the moment of the reboot.
 */
async function prepareForReboot(cluster: Cluster, one: Planned): Promise<Result<unknown, AppError>> {
  const drained = drainOf(one, cluster.first, cluster.wish) === true ? await drain(cluster, one) : ok(undefined);
  const spared = drained.ok && isController(one) ? await checkSpared(cluster, one) : drained;
  return spared.ok ? holdLease(cluster) : spared;
}

/**
 * Stages the release. On success the other slot holds the confirmed release, and a cluster member has accepted a dry
 * run of booting it.
 */
async function stage(
  context: Context,
  { client, plan }: Planned,
  options: Wish,
  isInCluster: boolean,
): Promise<Result<void, AppError>> {
  if (options.bundle !== undefined) {
    const staged = await runOperation(context, client, {
      kind: "stage",
      path: "/v1/upgrade/stage",
      body: options.consent,
    });
    if (!staged.ok) return staged;
  }
  // A dry run of the trial boot avoids draining a node that would then refuse. Without a drain, the real request can do
  // the refusing.
  const shouldDryRun = options.way === "rollback" || (isInCluster && !options.isStageOnly);
  const now = shouldDryRun
    ? await readPlan(client, TRIAL_ROUTES[options.way], options.trial)
    : await readUpgrade(client);
  if (!now.ok) return now;
  const stagedRelease = "to" in now.value ? now.value.to : now.value.target;
  if (stagedRelease?.digest !== plan.to.digest) {
    const stagedText = stagedRelease === undefined ? "no release" : describeRelease(stagedRelease);
    return fail("overtaken", `${client.label} has ${stagedText} in its other slot, not ${describeRelease(plan.to)}`, {
      hint: `somebody else upgrades it too: cctl audit ${client.name} says who`,
    });
  }
  if (options.bundle !== undefined) say(context, client, `${describeRelease(plan.to)} is staged`);
  return ok(undefined);
}

/**
 * Reboots the node into the staged release. Succeeds only if the node ends up running the release that was confirmed.
 */
async function trialBoot(context: Context, { client, plan }: Planned, options: Wish): Promise<Result<void, AppError>> {
  say(context, client, `reboots into ${describeRelease(plan.to)}`);
  const request = { kind: "upgrade", path: TRIAL_ROUTES[options.way], body: options.trial } as const;
  const tried = await runOperation(context, client, request, patienceMs(options));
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
