/** The two steps of an upgrade on one node: writing the release to its other slot, and the trial boot. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { describeRelease } from "../../api/messages/upgrade-lines.ts";
import type { CctlContext } from "../cli/context.ts";
import { fetchUpgradePlan, fetchUpgradeStatus, printNodeMessage } from "./check.ts";
import {
  type NodeUpgradeOutcome,
  type PlannedUpgradeNode,
  TRIAL_BOOT_ROUTES,
  type UpgradeCommandOptions,
} from "./model.ts";
import { upgradeUnreachableTimeoutMs, startAndFollowUpgradeOperation } from "./watch.ts";

export function upgradeOutcomeFromError({ code }: AppError): NodeUpgradeOutcome {
  if (code === "rolled-back") return "back";
  return code === "unreachable" || code === "interrupted" ? "unknown" : "failed";
}

/**
 * Stages the release. On success the other slot holds the confirmed release, and a cluster member has accepted a dry
 * run of booting it.
 */
export async function stageRelease(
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
export async function trialBootRelease(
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
    // The operation's outcome and the node's reason both begin by saying that it rolled back.
    const reason = tried.error.message.replace(/^.*? rolled back: (?:rolled back to .*? because )?/, "");
    return fail("rolled-back", `${client.label} rolled back to ${previous}`, {
      cause: { ...tried.error, message: reason },
      hint: `to see the log of the trial boot, run cctl logs ${client.name} --unit corium-trial`,
    });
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
