/** Derives from the nodes' cluster roles which nodes are drained or backed up, and which upgrades are not allowed. */
import semver from "semver";
import { k0sMinorDistance } from "../../lib/bundle/model.ts";
import type { UpgradeClusterAnswer } from "../../api/upgrade-cluster.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { CheckedUpgradeNode, UpgradeNode, PlannedUpgradeNode, UpgradeCommandOptions } from "./model.ts";

export const isControllerNode = ({ status }: UpgradeNode): boolean =>
  status.role === "controller" || status.role === "controller+worker";
export const isWorkerNode = ({ status }: UpgradeNode): boolean => status.role === "worker";
export const isClusteredNode = (one: UpgradeNode): boolean => isControllerNode(one) || isWorkerNode(one);

/**
 * Returns true if the node should be drained before it reboots, or else the reason why not. Returns undefined for a
 * single node or a pure controller, where draining does not apply.
 */
export function decideDrain(
  one: UpgradeNode,
  cluster: UpgradeClusterAnswer | undefined,
  options: Pick<UpgradeCommandOptions, "mayDrain" | "isClusterIgnored">,
): true | string | undefined {
  if (!isClusteredNode(one) || one.status.role === "controller") return undefined;
  if (!options.mayDrain || options.isClusterIgnored) return "--no-drain or --ignore-cluster was passed";
  if (cluster === undefined) return "no controller was specified (use --via)";
  const { name } = one;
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
      const controllerVersion = (controller.plan?.to ?? controller.releases.running).k0sVersion;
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
    first !== undefined && controllers.some(({ releases }) => k0sMinorDistance(releases.running, first.plan.to) <= 0);
  return all.filter((one) => !isControllerNode(one) || (one === first && !isMixed));
}
