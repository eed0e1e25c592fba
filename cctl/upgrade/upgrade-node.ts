/** Upgrades one node: writes the release to its other slot, drains it, and trial-boots the release. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { describeRelease } from "../../api/messages/upgrade-lines.ts";
import type { CctlContext } from "../cli/context.ts";
import { fetchUpgradePlan, fetchUpgradeStatus, printNodeMessage } from "./check.ts";
import {
  type ClusterUpgradeContext,
  checkControllerCanReboot,
  drainForUpgrade,
  acquireUpgradeLease,
  removeUpgradeCordons,
} from "./cluster.ts";
import {
  type NodeUpgradeOutcome,
  type PlannedUpgradeNode,
  TRIAL_BOOT_ROUTES,
  type UpgradeCommandOptions,
} from "./model.ts";
import { decideDrain, isClusteredNode, isControllerNode } from "./plan.ts";
import { upgradeUnreachableTimeoutMs, startAndFollowUpgradeOperation } from "./watch.ts";

export async function upgradeOneNode(
  context: CctlContext,
  one: PlannedUpgradeNode,
  {
    options,
    cluster: knownCluster,
  }: { readonly options: UpgradeCommandOptions; readonly cluster: ClusterUpgradeContext | undefined },
): Promise<{ readonly outcome: NodeUpgradeOutcome; readonly error?: AppError }> {
  const cluster = isClusteredNode(one) ? knownCluster : undefined;
  const staged = await stage(context, one, options, cluster !== undefined);
  if (!staged.ok) return { outcome: upgradeOutcomeFromError(staged.error), error: staged.error };
  if (options.isStageOnly) return { outcome: "staged" };
  const prepared = cluster === undefined ? ok(undefined) : await prepareForReboot(cluster, one);
  if (!prepared.ok) return { outcome: options.way === "apply" ? "staged" : "untouched", error: prepared.error };
  const booted = await trialBoot(context, one, options);
  if (!booted.ok) return { outcome: upgradeOutcomeFromError(booted.error), error: booted.error };
  const uncordoned = cluster === undefined ? ok(undefined) : await removeUpgradeCordons(cluster, [one]);
  return { outcome: "good", ...(uncordoned.ok ? {} : { error: uncordoned.error }) };
}

export function upgradeOutcomeFromError({ code }: AppError): NodeUpgradeOutcome {
  if (code === "rolled-back") return "back";
  return code === "unreachable" || code === "interrupted" ? "unknown" : "failed";
}

/**
 * Drains the node first, which takes minutes, and only then runs the checks that must hold at the moment of the reboot.
 */
async function prepareForReboot(
  cluster: ClusterUpgradeContext,
  one: PlannedUpgradeNode,
): Promise<Result<unknown, AppError>> {
  const drained =
    decideDrain(one, cluster.first, cluster.options) === true ? await drainForUpgrade(cluster, one) : ok(undefined);
  const spared = drained.ok && isControllerNode(one) ? await checkControllerCanReboot(cluster, one) : drained;
  return spared.ok ? acquireUpgradeLease(cluster) : spared;
}

/**
 * Stages the release. On success the other slot holds the confirmed release, and a cluster member has accepted a dry
 * run of booting it.
 */
async function stage(
  context: CctlContext,
  { client, plan }: PlannedUpgradeNode,
  options: UpgradeCommandOptions,
  isInCluster: boolean,
): Promise<Result<void, AppError>> {
  if (options.bundle !== undefined) {
    const staged = await startAndFollowUpgradeOperation(context, client, {
      kind: "stage",
      path: "/v1/upgrade/stage",
      body: options.consent,
    });
    if (!staged.ok) return staged;
  }
  // A dry run of the trial boot avoids draining a node that would then refuse. Without a drain, the real request can do
  // the refusing.
  const shouldDryRun = options.way !== "apply" || (isInCluster && !options.isStageOnly);
  const now = shouldDryRun
    ? await fetchUpgradePlan(client, TRIAL_BOOT_ROUTES[options.way], options.trial)
    : await fetchUpgradeStatus(client);
  if (!now.ok) return now;
  const stagedRelease = "to" in now.value ? now.value.to : now.value.target;
  if (stagedRelease?.digest !== plan.to.digest) {
    const stagedText = stagedRelease === undefined ? "no release" : describeRelease(stagedRelease);
    return fail("overtaken", `${client.label} has ${stagedText} in its other slot, not ${describeRelease(plan.to)}`, {
      hint: `another upgrade is changing this node; run cctl audit ${client.name} to see who started it`,
    });
  }
  if (options.bundle !== undefined) printNodeMessage(context, client, `${describeRelease(plan.to)} is staged`);
  return ok(undefined);
}

/**
 * Reboots the node into the staged release. Succeeds only if the node ends up running the release that was confirmed.
 */
async function trialBoot(
  context: CctlContext,
  { client, plan }: PlannedUpgradeNode,
  options: UpgradeCommandOptions,
): Promise<Result<void, AppError>> {
  const isSameRelease = plan.from.digest === plan.to.digest;
  const target = `${describeRelease(plan.to)}${isSameRelease ? " with the changed kernel arguments" : ""}`;
  printNodeMessage(context, client, `rebooting into ${target}`);
  const request = { kind: "upgrade", path: TRIAL_BOOT_ROUTES[options.way], body: options.trial } as const;
  const tried = await startAndFollowUpgradeOperation(context, client, request, upgradeUnreachableTimeoutMs(options));
  if (!tried.ok && tried.error.code === "rolled-back") {
    const previous = isSameRelease ? "its previous kernel arguments" : describeRelease(plan.from);
    return fail("rolled-back", `${client.label} rolled back to ${previous}`, { cause: tried.error });
  }
  if (!tried.ok) return tried;
  const status = await fetchUpgradeStatus(client);
  if (!status.ok) return status;
  const { running } = status.value;
  if (running.digest !== plan.to.digest) {
    return fail("overtaken", `${client.label} runs ${describeRelease(running)}, not ${describeRelease(plan.to)}`, {
      hint: `check cctl operations ${client.name} and cctl audit ${client.name} for the cause`,
    });
  }
  printNodeMessage(context, client, `running ${target}, marked good`);
  return ok(undefined);
}
