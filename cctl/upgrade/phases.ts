/** Plans the phases of an upgrade or rollback: which nodes go in which order, and which of them go together. */
import type { UpgradeClusterAnswer } from "../../api/upgrade-cluster.ts";
import { type Phase, listMembers, runsControlPlane } from "../engine/model.ts";
import { isLeaderHostname, orderForRestart } from "../engine/order.ts";
import type { PlannedUpgradeNode, UpgradeCommandOptions } from "./model.ts";
import { decideDrain, isControllerNode, isWorkerNode } from "./plan.ts";

interface NodesPhase<Kind extends string> extends Phase {
  readonly kind: Kind;
  readonly nodes: readonly PlannedUpgradeNode[];
}

export interface OneAtATimePhase extends NodesPhase<"one-at-a-time"> {
  /** True if more nodes reboot after this phase. */
  readonly isFollowed: boolean;
}

export type UpgradePhase = OneAtATimePhase | NodesPhase<"batch">;

type PlanOptions = Pick<UpgradeCommandOptions, "parallel" | "isStageOnly" | "mayDrain" | "isClusterIgnored">;

/** `cluster` is undefined if the upgrade is not coordinated with a cluster. */
export function planUpgradePhases(
  nodes: readonly PlannedUpgradeNode[],
  cluster: UpgradeClusterAnswer | undefined,
  options: PlanOptions,
): readonly UpgradePhase[] {
  const leader = cluster?.controlPlane.leader;
  const describe = (members: readonly PlannedUpgradeNode[]): string =>
    members
      .map(({ status: { hostname } }) => hostname + (isLeaderHostname(hostname, leader) ? " (leader)" : ""))
      .join(", ");

  const controllers = orderForRestart(nodes.filter(runsControlPlane), "leader", leader);
  const workers = nodes.filter(isWorkerNode);
  const notInService = nodes.filter((node) => !controllers.includes(node) && !isWorkerNode(node));
  const batches = planWorkerBatches(workers, cluster, options);
  const isBatched = batches.length < workers.length;
  const inTurn = [...controllers, ...notInService, ...(isBatched ? [] : workers)];
  const rebooting = options.isStageOnly ? [] : controllers.filter(isControllerNode);
  const phases: readonly UpgradePhase[] = [
    {
      kind: "one-at-a-time",
      nodes: inTurn,
      steps: nodes.length === 1 ? [] : [`one at a time: ${describe(inTurn)}`],
      stops: options.isClusterIgnored ? "quorum-waived" : rebooting,
      isFollowed: isBatched,
    },
    ...(isBatched ? batches : []).map((batch) => ({
      kind: "batch" as const,
      nodes: batch,
      stops: [],
      steps: [`${batch.length === 1 ? "alone" : "together"}: ${describe(batch)}`],
    })),
  ];
  return phases.filter((phase) => phase.nodes.length > 0);
}

/**
 * Splits the workers into batches in the given order. A batch that is drained leaves a schedulable worker outside it.
 * Controllers do not count, because their taints may keep pods away.
 */
function planWorkerBatches(
  workers: readonly PlannedUpgradeNode[],
  cluster: UpgradeClusterAnswer | undefined,
  options: PlanOptions,
): readonly (readonly PlannedUpgradeNode[])[] {
  const targets = (cluster === undefined ? [] : listMembers(cluster)).filter(
    ({ isController, node }) => !isController && node?.ready === true && node.cordon === undefined,
  );
  const canGoTogether = (batch: readonly PlannedUpgradeNode[]): boolean =>
    options.isStageOnly ||
    batch.every((node) => decideDrain(node, cluster, options) !== true) ||
    targets.some((target) => batch.every(({ name }) => name !== target.name));
  const batches: PlannedUpgradeNode[][] = [];
  for (const worker of workers) {
    const open = batches.at(-1);
    if (open !== undefined && open.length < options.parallel && canGoTogether([...open, worker])) open.push(worker);
    else batches.push([worker]);
  }
  return batches;
}
