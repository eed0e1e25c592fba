/** Executes the phases of an upgrade or rollback. */
import type { AppError } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { executePhases, firstFailureToResult } from "../engine/execute.ts";
import { type NodeLoop, forEachNode } from "../engine/for-each-node.ts";
import { drainNodes } from "../engine/members.ts";
import type { Run } from "../engine/run.ts";
import { prepareUpgradeBackupOptions, savePreUpgradeBackup, withoutPreUpgradeBackup } from "./backup.ts";
import {
  type UpgradeCluster,
  acquireUpgradeLease,
  hasLeftoverLeaseOrCordon,
  removeUpgradeCordons,
  retryWhileClusterRecovers,
  waitForVipHolder,
  RECOVERY_TIMEOUT_MS,
} from "./cluster.ts";
import type { PlannedUpgradeNode, RolloutProgress, UpgradeCommandOptions } from "./model.ts";
import type { OneAtATimePhase, UpgradePhase } from "./phases.ts";
import { decideDrain, isClusteredNode, isControllerNode } from "./plan.ts";
import { stageRelease, trialBootRelease, upgradeOutcomeFromError } from "./upgrade-node.ts";

export interface Rollout {
  readonly run: Run;
  readonly options: UpgradeCommandOptions;
  /** Undefined if no Lease is taken, no node is drained and etcd is not checked. */
  readonly cluster: UpgradeCluster | undefined;
  /** The nodes that make a backup before they reboot. */
  readonly backupNodes: readonly PlannedUpgradeNode[];
  readonly progress: RolloutProgress;
}

export async function executeUpgradePhases(
  rollout: Rollout,
  phases: readonly UpgradePhase[],
): Promise<Result<void, AppError>> {
  const { run, cluster } = rollout;
  if (cluster !== undefined && hasLeftoverLeaseOrCordon(cluster)) {
    // Uncordon first, because the next node's pods may need the node that an earlier run left cordoned.
    const held = await acquireUpgradeLease(run, cluster);
    const uncordoned = held.ok ? await removeUpgradeCordons(run, cluster.members) : held;
    if (!uncordoned.ok) return uncordoned;
  }
  return executePhases(run, phases, {
    "one-at-a-time": (_run, phase) => upgradeOneAtATime(rollout, phase),
    batch: (_run, { nodes }) => upgradeTogether(rollout, nodes),
  });
}

async function upgradeOneAtATime(
  rollout: Rollout,
  { nodes, isFollowed }: OneAtATimePhase,
): Promise<Result<void, AppError>> {
  const { run, cluster } = rollout;
  const failures = await forEachNode(run, nodes, {
    last: "leader",
    // Staging and draining take minutes, so the quorum is checked later, by the loop that reboots.
    keepsK0sRunning: true,
    async work(node, { remaining }) {
      const upgraded = await upgradeTogether(rollout, [node]);
      const vip = cluster !== undefined && isControllerNode(node) ? node.status.ha?.vip : undefined;
      const isLast = remaining.length === 0 && !isFollowed;
      return upgraded.ok && vip !== undefined && !isLast ? waitForVipHolder(run, vip) : upgraded;
    },
  });
  return firstFailureToResult(failures);
}

/** Stages the release on the nodes, drains them and reboots them. No node reboots unless all of them are ready to. */
async function upgradeTogether(
  rollout: Rollout,
  nodes: readonly PlannedUpgradeNode[],
): Promise<Result<void, AppError>> {
  const { run, options, backupNodes, progress } = rollout;
  const cluster = nodes.every(isClusteredNode) ? rollout.cluster : undefined;
  const onAll = async (loop: NodeLoop<PlannedUpgradeNode>): Promise<Result<void, AppError>> =>
    firstFailureToResult(await forEachNode(run, nodes, { batchSize: nodes.length, ...loop }));

  const makesBackup = (node: PlannedUpgradeNode): boolean => backupNodes.includes(node);
  const withBackup = nodes.some(makesBackup) ? await prepareUpgradeBackupOptions(run.context, options) : ok(options);
  if (!withBackup.ok) return withBackup;
  const optionsOf = (node: PlannedUpgradeNode): UpgradeCommandOptions =>
    makesBackup(node) ? withBackup.value : withoutPreUpgradeBackup(options, node);

  const held = rollout.cluster === undefined ? ok(undefined) : await acquireUpgradeLease(run, rollout.cluster);
  if (!held.ok) return held;
  progress.hasHold ||= rollout.cluster !== undefined;

  const staged = await onAll({
    keepsK0sRunning: true,
    async work(node, { context }) {
      const result = await stageRelease(context, node, optionsOf(node), cluster !== undefined);
      if (!result.ok) progress.outcomes.set(node.label, upgradeOutcomeFromError(result.error));
      else if (options.way === "apply") progress.outcomes.set(node.label, "staged");
      return result;
    },
  });
  if (!staged.ok || options.isStageOnly) return staged;

  const renewLease = async () => (cluster === undefined ? ok(undefined) : acquireUpgradeLease(run, cluster));
  const draining = nodes.filter((node) => decideDrain(node, cluster?.first, options) === true);
  const drained = await retryWhileClusterRecovers(run, async (retry) =>
    firstFailureToResult(await drainNodes(run, draining, { isForUpgrade: true, retry, beforeEach: renewLease })),
  );
  if (!drained.ok) return drained;

  let renewing: ReturnType<typeof renewLease> | undefined;
  const reboot: NodeLoop<PlannedUpgradeNode>["work"] = async (node, { context }) => {
    const renewed = await (renewing ??= renewLease());
    if (!renewed.ok) return renewed;
    const booted = await trialBootRelease(context, node, optionsOf(node));
    const outcome = booted.ok ? "good" : upgradeOutcomeFromError(booted.error);
    progress.outcomes.set(node.label, outcome);
    const result = booted.ok && cluster !== undefined ? await removeUpgradeCordons(run, [node]) : booted;
    if (makesBackup(node) && outcome !== "unknown") await savePreUpgradeBackup(context, node);
    return result;
  };
  return onAll({ quorumRetry: { retryForMs: RECOVERY_TIMEOUT_MS }, work: reboot });
}
