/** What the nodes' places in their cluster mean for an upgrade: the order, who is drained, and what may not be. */
import semver from "semver";
import { k0sStep } from "../../lib/bundle/model.ts";
import type { UpgradeClusterAnswer } from "../../api/upgrade-cluster.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { isLeader } from "../cluster/controllers.ts";
import type { Checked, Named, Planned, Wish } from "./model.ts";

type Placed = { readonly node: Pick<NodeAnswer, "role" | "hostname"> };

export const isController = ({ node }: Placed): boolean =>
  node.role === "controller" || node.role === "controller+worker";
export const isWorker = ({ node }: Placed): boolean => node.role === "worker";
export const isClustered = (one: Placed): boolean => isController(one) || isWorker(one);
/** As Kubernetes calls it. */
export const nodeNameOf = ({ node }: Placed): string => node.hostname.toLowerCase();

/** As they were named, but the leader after the other controllers, and workers after all of those. */
export function inOrder<T extends Placed>(nodes: readonly T[], leader: string | undefined): readonly T[] {
  const rank = (one: T): number => (isWorker(one) ? 2 : Number(isLeader(one.node.hostname, leader)));
  return nodes.toSorted((a, b) => rank(a) - rank(b));
}

/** Whether its pods are moved away before it reboots, or why not; undefined where there is nothing to move them to or from. */
export function drainOf(
  one: Placed,
  cluster: UpgradeClusterAnswer | undefined,
  wish: Pick<Wish, "mayDrain" | "isClusterIgnored">,
): true | string | undefined {
  if (!isClustered(one) || one.node.role === "controller") return undefined;
  if (!wish.mayDrain || wish.isClusterIgnored) return "as was asked for";
  if (cluster === undefined) return "no controller is named, which --via would do";
  const name = nodeNameOf(one);
  // Without its kubelet no pod ends there.
  if (!cluster.nodes.some((node) => node.name === name && node.ready)) return "it is not ready";
  const isRoom = cluster.nodes.some((node) => node.name !== name && node.ready && node.cordon !== "other");
  return isRoom || "no other node could take its pods";
}

/**
 * A kubelet must not be newer than any API server, and k0s does not see to that. `controllers`: those that were named, to be
 * upgraded or not; `unnamed`: how many more there are.
 */
export function checkWorkers(
  workers: readonly Planned[],
  controllers: readonly Checked[],
  unnamed: number,
): Result<void, AppError> {
  for (const { client, plan } of workers) {
    const wanted = plan.to.k0sVersion;
    if (!isNewer(wanted, plan.from.k0sVersion)) continue;
    for (const controller of controllers) {
      const has = (controller.plan?.to ?? controller.status.running).k0sVersion;
      if (!isNewer(wanted, has)) continue;
      const message = `${client.label} would run k0s ${wanted}, and its controller ${controller.client.label} has ${has}`;
      return fail("worker-newer", message, {
        hint: "a worker is never newer than its controllers: upgrade them first",
      });
    }
    if (plan.k0s === "minor" && (unnamed > 0 || controllers.length === 0)) {
      return fail(
        "worker-newer",
        `${client.label} would run k0s ${wanted}, and not all of its controllers are known to`,
        {
          hint: "name every controller of its cluster, among the nodes or each with --via",
        },
      );
    }
  }
  return ok(undefined);
}

/** What follows the plus is k0s's own build, and means nothing to Kubernetes. */
function isNewer(version: string, than: string): boolean {
  const [a, b] = [semver.coerce(version), semver.coerce(than)];
  return a === null || b === null ? version !== than : semver.gt(a, b);
}

/**
 * Who makes a backup before its turn: each single node, and the first controller of a cluster. Where one of `controllers` has the
 * new minor version already, none does: the cluster is mixed, and its way back is the backup from before that one.
 */
export function backupMakers(
  order: readonly Planned[],
  controllers: readonly Named[],
  wish: Pick<Wish, "trial" | "isStageOnly">,
): readonly Planned[] {
  if (wish.trial.skipBackup === true || wish.isStageOnly) return [];
  const all = order.filter(({ plan }) => plan.backupFolder !== undefined);
  const first = all.find(isController);
  const isMixed = first !== undefined && controllers.some(({ status }) => k0sStep(status.running, first.plan.to) <= 0);
  return all.filter((one) => !isController(one) || (one === first && !isMixed));
}
