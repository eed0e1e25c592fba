/**
 * Derives from the nodes' cluster roles the upgrade order, which nodes are drained, and which upgrades are not allowed.
 */
import semver from "semver";
import { k0sMinorDistance } from "../../lib/bundle/model.ts";
import type { UpgradeClusterAnswer } from "../../api/upgrade-cluster.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { isLeaderHostname } from "../cluster/controllers.ts";
import type { CheckedUpgradeNode, UpgradeNode, PlannedUpgradeNode, UpgradeCommandOptions } from "./model.ts";

type NodeWithRole = { readonly node: Pick<NodeAnswer, "role" | "hostname"> };

export const isControllerNode = ({ node }: NodeWithRole): boolean =>
  node.role === "controller" || node.role === "controller+worker";
export const isWorkerNode = ({ node }: NodeWithRole): boolean => node.role === "worker";
export const isClusteredNode = (one: NodeWithRole): boolean => isControllerNode(one) || isWorkerNode(one);
/** Returns the node's name in Kubernetes, which is its host name in lower case. */
export const kubernetesNodeNameOf = ({ node }: NodeWithRole): string => node.hostname.toLowerCase();

/**
 * Sorts nodes for an upgrade: the other controllers, then the leader, then the workers. The given order is kept within
 * each group.
 */
export function sortForUpgrade<T extends NodeWithRole>(nodes: readonly T[], leader: string | undefined): readonly T[] {
  const rank = (one: T): number => (isWorkerNode(one) ? 2 : Number(isLeaderHostname(one.node.hostname, leader)));
  return nodes.toSorted((a, b) => rank(a) - rank(b));
}

/**
 * Returns true if the node should be drained before it reboots, or else the reason why not. Returns undefined for a
 * single node or a pure controller, where draining does not apply.
 */
export function decideDrain(
  one: NodeWithRole,
  cluster: UpgradeClusterAnswer | undefined,
  options: Pick<UpgradeCommandOptions, "mayDrain" | "isClusterIgnored">,
): true | string | undefined {
  if (!isClusteredNode(one) || one.node.role === "controller") return undefined;
  if (!options.mayDrain || options.isClusterIgnored) return "--no-drain or --ignore-cluster was passed";
  if (cluster === undefined) return "no controller was specified (use --via)";
  const name = kubernetesNodeNameOf(one);
  // Pods cannot terminate on a node whose kubelet is down, so a drain would hang.
  if (!cluster.nodes.some((node) => node.name === name && node.ready)) return "its Kubernetes Node is not Ready";
  const hasOtherReadyNode = cluster.nodes.some((node) => node.name !== name && node.ready && node.cordon !== "other");
  return hasOtherReadyNode || "no other node can run its pods";
}

/**
 * Refuses to make a worker newer than its controllers. A kubelet must not be newer than any API server, and k0s does
 * not enforce that. `controllers` are all those on the command line, upgraded or not; `unlistedCount` is the number of
 * others.
 */
export function checkWorkersNotNewer(
  workers: readonly PlannedUpgradeNode[],
  controllers: readonly CheckedUpgradeNode[],
  unlistedCount: number,
): Result<void, AppError> {
  for (const { client, plan } of workers) {
    const targetVersion = plan.to.k0sVersion;
    if (!isNewer(targetVersion, plan.from.k0sVersion)) continue;
    for (const controller of controllers) {
      const controllerVersion = (controller.plan?.to ?? controller.status.running).k0sVersion;
      if (!isNewer(targetVersion, controllerVersion)) continue;
      const message = `worker ${client.label} would run k0s ${targetVersion}, which is newer than ${controllerVersion} on its controller ${controller.client.label}`;
      return fail("worker-newer", message, {
        hint: "a worker must not be newer than its controllers; upgrade the controllers first",
      });
    }
    if (plan.k0s === "minor" && (unlistedCount > 0 || controllers.length === 0)) {
      return fail(
        "worker-newer",
        `worker ${client.label} would run k0s ${targetVersion}, but not all of its controllers are listed, so their versions cannot be checked`,
        {
          hint: "list every controller of the cluster, either as a node to upgrade or with --via",
        },
      );
    }
  }
  return ok(undefined);
}

/** Compares Kubernetes versions. The suffix after the plus is k0s's build number and is ignored. */
function isNewer(version: string, than: string): boolean {
  const [a, b] = [semver.coerce(version), semver.coerce(than)];
  return a === null || b === null ? version !== than : semver.gt(a, b);
}

/**
 * Selects the nodes that make a backup before they upgrade: each single node, and a cluster's first controller. If one
 * of `controllers` already has the new minor version, no controller does, because the rollback point of a mixed cluster
 * is the backup from before that one.
 */
export function selectPreUpgradeBackupNodes(
  order: readonly PlannedUpgradeNode[],
  controllers: readonly UpgradeNode[],
  options: Pick<UpgradeCommandOptions, "trial" | "isStageOnly">,
): readonly PlannedUpgradeNode[] {
  if (options.trial.skipBackup === true || options.isStageOnly) return [];
  const all = order.filter(({ plan }) => plan.backupFolder !== undefined);
  const first = all.find(isControllerNode);
  const isMixed =
    first !== undefined && controllers.some(({ status }) => k0sMinorDistance(status.running, first.plan.to) <= 0);
  return all.filter((one) => !isControllerNode(one) || (one === first && !isMixed));
}
