/**
 * Runs an upgrade or rollback from start to finish. It checks every node, shows one plan and prompts once, then changes
 * the nodes until one fails.
 */
import type { UpgradeAnswer } from "../../api/upgrade.ts";
import { type AppError, appError, formatError } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { printJsonOrYaml } from "../shell/print-response.ts";
import { printTunnelLoss } from "../actions/tunnel-warning.ts";
import type { CctlContext } from "../cli/context.ts";
import { checkPhases } from "../engine/execute.ts";
import { formatLabels } from "../engine/model.ts";
import { createChangeRecord } from "../engine/record.ts";
import { createRun } from "../engine/run.ts";
import { escapeControlChars } from "../output/printable.ts";
import { planUpgradeOnEachNode, waitForRunningUpgrade, printNodeMessage, readUpgradeNode } from "./check.ts";
import { hasLeftoverLeaseOrCordon, loadUpgradeCluster, uncordonAndReleaseLease } from "./cluster.ts";
import { type Rollout, executeUpgradePhases } from "./execute.ts";
import type {
  NodeUpgradeOutcome,
  PlannedUpgradeNode,
  RolloutProgress,
  UpgradeCommandOptions,
  UpgradeNode,
} from "./model.ts";
import { formatUpgradeRolloutPlan } from "./output.ts";
import { type UpgradePhase, planUpgradePhases } from "./phases.ts";
import { checkWorkersNotNewer, isWorkerNode, selectPreUpgradeBackupNodes } from "./plan.ts";
import { type BundleSelector, openBundleSelector } from "./select-bundle.ts";
import { upgradeOutcomeFromError } from "./upgrade-node.ts";
import { loadNodes } from "../engine/load.ts";
import { confirmPlan } from "../shell/change.ts";
import type { SelectedNodes } from "../nodes/cluster-nodes.ts";
import { toErrorJson } from "../shell/print-failure.ts";

export async function runUpgradeRollout(
  context: CctlContext,
  options: UpgradeCommandOptions,
  selected: SelectedNodes,
): Promise<Result<void, AppError>> {
  const progress: RolloutProgress = { nodes: [], outcomes: new Map(), changes: createChangeRecord(), hasHold: false };
  const executed = await executeRollout(context, options, selected, progress);
  const rows = progress.nodes.map(({ label, plan }) => ({
    node: label,
    outcome: progress.outcomes.get(label) ?? "untouched",
    plan,
  }));
  const labels = {
    ...OUTCOME_LABELS,
    ...(options.way === "kernelArgs" && { back: "failed and rolled back to its previous kernel arguments" }),
  };
  const touched = rows.filter(({ outcome }) => outcome !== "untouched" && outcome !== "unchanged");
  const isPartial = !executed.ok && rows.length > 1 && touched.length > 0;
  const result = isPartial ? partialFailure(executed.error, options, rows, labels) : executed;
  if (context.output !== "text" && rows.length > 0) printJsonOrYaml(context, rows);
  // A node's refusal must not follow the list as a second document.
  return result.ok || context.output === "text" ? result : err(toErrorJson(result.error));
}

function partialFailure(
  cause: AppError,
  options: UpgradeCommandOptions,
  rows: readonly { readonly node: string; readonly outcome: NodeUpgradeOutcome }[],
  labels: typeof OUTCOME_LABELS,
): Result<never, AppError> {
  const record = createChangeRecord();
  for (const { node, outcome } of rows) record.set({ label: node }, "", labels[outcome]);
  const details = record.format({ keepsOrder: true });
  const hasRolledBack = rows.some(({ outcome }) => outcome === "back");
  const nextStep = hasRolledBack ? describeRetry(options) : "run the same command again to resume";
  const hint = `${nextStep}; finished nodes are skipped`;
  return err(appError(cause.code, "the upgrade stopped before it finished", { cause, details, hint }));
}

/** A node that rolled back accepts the same release again only from a bundle, and only with --retry-failed. */
function describeRetry({ way, bundle }: UpgradeCommandOptions): string {
  const retry = "fix the cause, then run the command again";
  if (way !== "apply") return retry;
  return `${retry} with ${bundle === undefined ? "the bundle and " : ""}--retry-failed`;
}

const CONFIRMATION_VERBS: Readonly<Record<UpgradeCommandOptions["way"], string>> = {
  apply: "Upgrade",
  rollback: "Roll back",
  kernelArgs: "Change the kernel arguments of",
};

export const OUTCOME_LABELS: Readonly<Record<NodeUpgradeOutcome, string>> = {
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
  selected: SelectedNodes,
  progress: RolloutProgress,
): Promise<Result<void, AppError>> {
  const selector = options.bundle === undefined ? ok(undefined) : await openBundleSelector(context, options.bundle);
  if (!selector.ok) return selector;
  return withUpgradeNodes(context, { options, selected, progress }, (rollout, initial) =>
    planAndUpgrade(rollout, { selectBundle: selector.value, initial }),
  );
}

export type UnplannedRollout = Omit<Rollout, "backupNodes">;

/**
 * Loads the nodes and their cluster, waits for what an interrupted command has left running, and calls `work`. Whatever
 * its result, the nodes are then uncordoned and the Lease is released. `initial` is each node's status before the wait.
 */
export async function withUpgradeNodes<T>(
  context: CctlContext,
  {
    options,
    progress,
    selected: { checkIdentities },
  }: Pick<Rollout, "options" | "progress"> & { readonly selected: SelectedNodes },
  work: (rollout: UnplannedRollout, initial: readonly UpgradeAnswer[]) => Promise<Result<T, AppError>>,
): Promise<Result<T, AppError>> {
  const loaded = await loadNodes(context, options.addresses, readUpgradeNode, { isUpgrading: true, checkIdentities });
  if (!loaded.ok) return loaded;
  progress.nodes = loaded.value.nodes;
  const via = await loadNodes(context, options.via, readUpgradeNode, { isUpgrading: true });
  if (!via.ok) return via;
  const initial = progress.nodes.map(({ releases }) => releases);
  const waited = await waitForRunningOperations(context, options, progress);
  // After a failed trial boot, continue anyway, because a cordon and the Lease may need releasing.
  if (!waited.ok && waited.error.code !== "rolled-back") return waited;
  const found = await loadUpgradeCluster(context, options, { nodes: progress.nodes, via: via.value.nodes });
  if (!found.ok) return waited.ok ? found : waited;
  const cluster = found.value;
  const run = createRun(context, cluster?.controllers ?? [], {
    changes: progress.changes,
    leader: cluster?.first.controlPlane.leader,
    report: (label, activity) => printNodeMessage(context, { label }, activity),
  });
  progress.hasHold =
    cluster !== undefined && !options.isDryRun && !options.isStageOnly && hasLeftoverLeaseOrCordon(cluster);
  const result = waited.ok ? await work({ run, options, cluster, progress }, initial) : waited;
  if (cluster === undefined || !progress.hasHold) return result;
  const mayBeInTrial = ({ label, releases }: UpgradeNode): boolean =>
    releases.operation !== undefined || ["unknown", "failed"].includes(progress.outcomes.get(label) ?? "");
  const released = await uncordonAndReleaseLease(run, cluster, cluster.members.filter(mayBeInTrial));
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
      progress.outcomes.set(named.label, upgradeOutcomeFromError(now.error));
      return now;
    }
    progress.nodes = progress.nodes.with(at, now.value);
  }
  return ok(undefined);
}

async function planAndUpgrade(
  rollout: UnplannedRollout,
  source: { readonly selectBundle: BundleSelector | undefined; readonly initial: readonly UpgradeAnswer[] },
): Promise<Result<void, AppError>> {
  const { run, options, cluster, progress } = rollout;
  const { context } = run;
  const checked = await planUpgradeOnEachNode(context, progress.nodes, { options, ...source });
  if (!checked.ok) return checked;
  progress.nodes = checked.value;
  for (const { label } of checked.value.filter(({ plan }) => plan === undefined)) {
    progress.outcomes.set(label, "unchanged");
    const subject = options.way === "kernelArgs" ? "with the kernel arguments of its document" : "this release";
    run.report(label, `already runs ${subject}, nothing to do`);
  }
  const planned = checked.value.filter((one): one is PlannedUpgradeNode => one.plan !== undefined);
  const phases = planUpgradePhases(planned, cluster?.first, options);
  if (phases.length === 0) return ok(undefined);
  const versions = checkWorkerVersions(rollout, phases);
  const allowed = versions.ok && !options.isStageOnly ? await checkPhases(run, phases) : versions;
  if (!allowed.ok) return allowed;

  const order = phases.flatMap(({ nodes }) => nodes);
  const backupNodes = selectPreUpgradeBackupNodes(order, cluster?.controllers ?? [], options);
  const text = formatUpgradeRolloutPlan(phases, {
    options,
    backupNodes,
    cluster: cluster?.first,
    paint: context.paint,
  });
  if (!options.isStageOnly) for (const { client, status } of order) printTunnelLoss(context, "reboot", client, status);
  const verb = options.isStageOnly ? "Stage this release on" : CONFIRMATION_VERBS[options.way];
  const question = options.isDryRun ? undefined : `${verb} ${formatLabels(order)}`;
  const agreed = await confirmPlan(context, { text, question });
  if (!agreed.ok || options.isDryRun) return agreed;
  return executeUpgradePhases({ ...rollout, backupNodes, cluster: options.isStageOnly ? undefined : cluster }, phases);
}

export function checkWorkerVersions(
  { options, cluster, progress }: UnplannedRollout,
  phases: readonly UpgradePhase[],
): Result<void, AppError> {
  if (options.isStageOnly || options.isClusterIgnored) return ok(undefined);
  const controllers = (cluster?.controllers ?? []).map(
    (named) => progress.nodes.find(({ client }) => client === named.client) ?? named,
  );
  const unnamed = (cluster?.first.controlPlane.members.length ?? 0) - controllers.length;
  const workers = phases.flatMap(({ nodes }) => nodes).filter(isWorkerNode);
  return checkWorkersNotNewer(workers, controllers, unnamed);
}
