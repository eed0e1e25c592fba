/**
 * Runs an upgrade or rollback from start to finish. It checks every node, shows one plan and prompts once, then changes
 * the nodes one at a time until one fails.
 */
import type { UpgradeAnswer } from "../../api/upgrade.ts";
import { type AppError, appError, formatError } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { requireUserConfirmation } from "../client/confirmation-prompt.ts";
import { printJsonOrYaml } from "../client/print-response.ts";
import type { CctlContext } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";
import { formatUpgradeRolloutPlan } from "./output.ts";
import { reportPreUpgradeBackup, prepareUpgradeBackupOptions, withoutPreUpgradeBackup } from "./backup.ts";
import { waitForRunningUpgrade, planUpgradeOnEachNode, loadUpgradeNodes, printNodeMessage } from "./check.ts";
import {
  type ClusterUpgradeContext,
  waitForVipHolder,
  checkControllerCanReboot,
  loadClusterUpgradeContext,
  hasLeftoverLeaseOrCordon,
  acquireUpgradeLease,
  uncordonAndReleaseLease,
  fetchUpgradeClusterState,
  removeUpgradeCordons,
} from "./cluster.ts";
import type {
  CheckedUpgradeNode,
  UpgradeNode,
  NodeUpgradeOutcome,
  PlannedUpgradeNode,
  UpgradeCommandOptions,
} from "./model.ts";
import {
  selectPreUpgradeBackupNodes,
  checkWorkersNotNewer,
  sortForUpgrade,
  isControllerNode,
  isWorkerNode,
} from "./plan.ts";
import { type BundleSelector, openBundleSelector } from "./select-bundle.ts";
import { upgradeOutcomeFromError, upgradeOneNode } from "./upgrade-node.ts";

/** The rollout's state so far. A node that is missing from `outcomes` is untouched. */
interface RolloutProgress {
  nodes: readonly CheckedUpgradeNode[];
  readonly outcomes: Map<string, NodeUpgradeOutcome>;
  /** True if this command may hold the Lease or have cordoned a node. */
  hasHold: boolean;
}

export async function runUpgradeRollout(
  context: CctlContext,
  options: UpgradeCommandOptions,
): Promise<Result<void, AppError>> {
  const progress: RolloutProgress = { nodes: [], outcomes: new Map(), hasHold: false };
  const result = await executeRollout(context, options, progress);
  const rows = progress.nodes.map(({ client: { label }, plan }) => ({
    node: label,
    outcome: progress.outcomes.get(label) ?? "untouched",
    plan,
  }));
  if (context.output !== "text" && rows.length > 0) printJsonOrYaml(context, rows);
  if (
    result.ok ||
    rows.length === 1 ||
    rows.every(({ outcome }) => outcome === "untouched" || outcome === "unchanged")
  ) {
    return result;
  }
  const labels = {
    ...OUTCOME_LABELS,
    ...(options.way === "kernelArgs" && { back: "failed and rolled back to its previous kernel arguments" }),
  };
  const details = rows.map(({ node, outcome }) => `${node}: ${labels[outcome]}`);
  const hint = "run the same command again to resume; finished nodes are skipped";
  return err(
    appError(result.error.code, "the upgrade stopped before it finished", { cause: result.error, details, hint }),
  );
}

const CONFIRMATION_VERBS: Readonly<Record<UpgradeCommandOptions["way"], string>> = {
  apply: "Upgrade",
  rollback: "Roll back",
  kernelArgs: "Change the kernel arguments of",
};

const OUTCOME_LABELS: Readonly<Record<NodeUpgradeOutcome, string>> = {
  unchanged: "already up to date",
  untouched: "not changed",
  staged: "release staged; still running the old release",
  good: "done",
  back: "failed and rolled back to the old release",
  failed: "failed",
  unknown: "unknown; the node continues on its own",
};

async function executeRollout(
  context: CctlContext,
  options: UpgradeCommandOptions,
  progress: RolloutProgress,
): Promise<Result<void, AppError>> {
  const selector = options.bundle === undefined ? ok(undefined) : await openBundleSelector(context, options.bundle);
  if (!selector.ok) return selector;
  const nodes = await loadUpgradeNodes(context, options.addresses);
  if (!nodes.ok) return nodes;
  const checked = options.checkIdentities?.(
    nodes.value.map(({ client, node }) => ({ address: client.pin.address, node })),
  );
  if (checked?.ok === false) return checked;
  progress.nodes = nodes.value;
  const via = await loadUpgradeNodes(context, options.via);
  if (!via.ok) return via;
  const initial = nodes.value.map(({ status }) => status);
  const waited = await waitForRunningOperations(context, options, progress);
  // After a failed trial boot, continue anyway, because a cordon and the Lease may need releasing.
  if (!waited.ok && waited.error.code !== "rolled-back") return waited;
  const found = await loadClusterUpgradeContext(context, options, { nodes: progress.nodes, via: via.value });
  if (!found.ok) return waited.ok ? found : waited;
  const cluster = found.value;
  progress.hasHold =
    cluster !== undefined && !options.isDryRun && !options.isStageOnly && hasLeftoverLeaseOrCordon(cluster);
  const result = waited.ok
    ? await planAndUpgrade({ context, options, cluster, progress }, { selectBundle: selector.value, initial })
    : waited;
  if (cluster === undefined || !progress.hasHold) return result;
  const mayBeInTrial = ({ client, status }: UpgradeNode): boolean =>
    status.operation !== undefined || ["unknown", "failed"].includes(progress.outcomes.get(client.label) ?? "");
  const released = await uncordonAndReleaseLease(cluster, cluster.members.filter(mayBeInTrial));
  if (released.ok) return result;
  const cleanupError = appError(
    released.error.code,
    "failed to clean up: the upgrade Lease is still held, and any drained node is still cordoned",
    {
      cause: released.error,
      hint: "run cctl upgrade on the same nodes to release the Lease and uncordon them",
    },
  );
  if (result.ok) return err(cleanupError);
  context.io.err(`cctl: ${escapeControlChars(formatError(cleanupError), "line-feeds")}\n`);
  return result;
}

async function waitForRunningOperations(
  context: CctlContext,
  options: UpgradeCommandOptions,
  progress: RolloutProgress,
): Promise<Result<void, AppError>> {
  for (const [at, named] of progress.nodes.entries()) {
    const now = await waitForRunningUpgrade(context, named, options);
    if (!now.ok) {
      progress.outcomes.set(named.client.label, upgradeOutcomeFromError(now.error));
      return now;
    }
    progress.nodes = progress.nodes.with(at, now.value);
  }
  return ok(undefined);
}

interface Rollout {
  readonly context: CctlContext;
  readonly options: UpgradeCommandOptions;
  readonly cluster: ClusterUpgradeContext | undefined;
  readonly progress: RolloutProgress;
}

async function planAndUpgrade(
  rollout: Rollout,
  source: { readonly selectBundle: BundleSelector | undefined; readonly initial: readonly UpgradeAnswer[] },
): Promise<Result<void, AppError>> {
  const { context, options, cluster, progress } = rollout;
  const checked = await planUpgradeOnEachNode(context, progress.nodes, { options, ...source });
  if (!checked.ok) return checked;
  progress.nodes = checked.value;
  for (const { client } of checked.value.filter(({ plan }) => plan === undefined)) {
    progress.outcomes.set(client.label, "unchanged");
    const subject = options.way === "kernelArgs" ? "with the kernel arguments of its document" : "this release";
    printNodeMessage(context, client, `already runs ${subject}, nothing to do`);
  }
  const planned = checked.value.filter((one): one is PlannedUpgradeNode => one.plan !== undefined);
  const order = sortForUpgrade(planned, cluster?.first.controlPlane.leader);
  if (order.length === 0) return ok(undefined);
  const clusterCheck =
    options.isStageOnly || options.isClusterIgnored ? ok(undefined) : await checkCluster(rollout, order);
  if (!clusterCheck.ok) return clusterCheck;

  const backupNodes = selectPreUpgradeBackupNodes(order, cluster?.controllers ?? [], options);
  const text = formatUpgradeRolloutPlan(order, { options, backupNodes, cluster: cluster?.first, paint: context.paint });
  if (context.output === "text") context.io.out(text);
  else if (context.io.ask !== undefined && !context.hasYesFlag && !options.isDryRun) context.io.err(text);
  if (options.isDryRun) return ok(undefined);
  const verb = options.isStageOnly ? "Stage this release on" : CONFIRMATION_VERBS[options.way];
  const agreed = await requireUserConfirmation(
    context,
    `${verb} ${order.map(({ client }) => client.label).join(", ")}`,
  );
  return agreed.ok
    ? upgradeEachNode(options.isStageOnly ? { ...rollout, cluster: undefined } : rollout, order, backupNodes)
    : agreed;
}

async function checkCluster(
  { cluster, progress }: Rollout,
  order: readonly PlannedUpgradeNode[],
): Promise<Result<unknown, AppError>> {
  const controllers = (cluster?.controllers ?? []).map(
    (named) => progress.nodes.find(({ client }) => client === named.client) ?? named,
  );
  const unnamed = (cluster?.first.controlPlane.members.length ?? 0) - controllers.length;
  const versions = checkWorkersNotNewer(order.filter(isWorkerNode), controllers, unnamed);
  const first = order.find(isControllerNode);
  return versions.ok && cluster !== undefined && first !== undefined
    ? checkControllerCanReboot(cluster, first, 0)
    : versions;
}

async function upgradeEachNode(
  { context, options, cluster, progress }: Rollout,
  order: readonly PlannedUpgradeNode[],
  backupNodes: readonly PlannedUpgradeNode[],
): Promise<Result<void, AppError>> {
  let remaining = order;
  if (cluster !== undefined && hasLeftoverLeaseOrCordon(cluster)) {
    // Uncordon first, because the next node's pods may need the node that an earlier run left cordoned.
    const held = await acquireUpgradeLease(cluster);
    const uncordoned = held.ok ? await removeUpgradeCordons(cluster, cluster.members) : held;
    if (!uncordoned.ok) return uncordoned;
  }
  for (;;) {
    const [next, ...rest] = remaining;
    if (next === undefined) return ok(undefined);
    const makesBackup = backupNodes.includes(next);
    const nodeOptions = makesBackup
      ? await prepareUpgradeBackupOptions(context, options)
      : ok(withoutPreUpgradeBackup(options, next));
    if (!nodeOptions.ok) return nodeOptions;
    const held = cluster === undefined ? ok(undefined) : await acquireUpgradeLease(cluster);
    if (!held.ok) return held;
    progress.hasHold ||= cluster !== undefined;
    const { outcome, error } = await upgradeOneNode(context, next, { options: nodeOptions.value, cluster });
    if (makesBackup && outcome !== "unknown") await reportPreUpgradeBackup(context, next);
    progress.outcomes.set(next.client.label, outcome);
    if (error !== undefined) return err(error);
    remaining = rest;
    if (cluster === undefined || !isControllerNode(next) || rest.length === 0) continue;
    const { ha } = next.node;
    const hasAddress = ha === undefined ? ok(undefined) : await waitForVipHolder(cluster, ha.vip);
    // Read the cluster again, because a new leader may have been elected.
    const now = hasAddress.ok ? await fetchUpgradeClusterState(cluster) : hasAddress;
    if (!now.ok) return now;
    remaining = sortForUpgrade(rest, now.value.controlPlane.leader);
  }
}
