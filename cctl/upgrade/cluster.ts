/** Finds the cluster of the nodes to upgrade, and keeps its upgrade Lease and the upgrade's cordons. */
import type { UpgradeClusterAnswer } from "../../api/upgrade-cluster.ts";
import { upgradeLeaseHeldFailure } from "../../k0s/cluster/model.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import type { NodeClient } from "../client/client.ts";
import { createProgressLine } from "../shell/follow.ts";
import { checkSameClusterId } from "../nodes/identity.ts";
import { requireRecordedTogether } from "../nodes/same-cluster.ts";
import type { CctlContext } from "../cli/context.ts";
import { type ControllerWithStatus, checkAllControllersListed } from "../cluster/controllers.ts";
import { type RetryOptions, callAnyController } from "../engine/quorum.ts";
import type { Run } from "../engine/run.ts";
import { fetchUpgradeStatus } from "./check.ts";
import type { UpgradeNode, UpgradeCommandOptions } from "./model.ts";
import { isClusteredNode, isControllerNode, isWorkerNode } from "./plan.ts";
import { upgradeUnreachableTimeoutMs } from "./watch.ts";

/** How long a cluster may take to recover after one of its controllers was down. */
export const RECOVERY_TIMEOUT_MS = 5 * 60_000;
/** The time allowed for staging plus a drain of up to ten minutes. */
const PREPARE_SECONDS = 30 * 60;

export interface UpgradeCluster {
  /** The controllers named on the command line, either for upgrade or with `--via`. There is at least one. */
  readonly controllers: readonly UpgradeNode[];
  /** The nodes to upgrade that belong to this cluster. */
  readonly members: readonly UpgradeNode[];
  /**
   * The run ID. It is the same when the same operator repeats the command, so an interrupted run gets its Lease back.
   */
  readonly runId: string;
  /** The longest time that one node can need, because nobody could renew the Lease while the only controller reboots. */
  readonly leaseSeconds: number;
  /** The cluster's state at the start of the upgrade. */
  readonly first: UpgradeClusterAnswer;
}

/**
 * Finds the nodes' cluster, or returns undefined if there is none to coordinate with. Refuses nodes from several
 * clusters, and a cluster that someone else is upgrading.
 */
export async function loadUpgradeCluster(
  context: CctlContext,
  options: UpgradeCommandOptions,
  { nodes, via }: { readonly nodes: readonly UpgradeNode[]; readonly via: readonly UpgradeNode[] },
): Promise<Result<UpgradeCluster | undefined, AppError>> {
  const nonController = via.find((one) => !isControllerNode(one));
  if (nonController !== undefined)
    return fail("not-a-controller", `--via ${nonController.client.label} is not a cluster controller`);
  const members = nodes.filter(isClusteredNode);
  const others = via.filter(({ client }) => !nodes.some((one) => one.client.label === client.label));
  const controllers = [...others, ...members.filter(isControllerNode)];
  if (options.isClusterIgnored || members.length === 0 || controllers.length === 0) return ok(undefined);
  const sameCluster = checkSameClusterId(
    [...controllers, ...members].map(({ label, status }) => ({ label, node: status })),
  );
  const together = sameCluster.ok ? await requireRecordedTogether(context, [...controllers, ...members]) : sameCluster;
  if (!together.ok) return together;

  const reports: ControllerWithStatus[] = [];
  let first: UpgradeClusterAnswer | undefined;
  let firstError: AppError | undefined;
  for (const { client, status } of controllers) {
    const response = await client.get("/v1/upgrade/cluster");
    const cluster = response.ok ? response.value.json : undefined;
    if (!response.ok) firstError ??= response.error;
    first ??= cluster;
    reports.push({
      label: client.label,
      hostname: status.hostname,
      ...(cluster && { controlPlane: cluster.controlPlane }),
    });
  }
  if (first === undefined) {
    return fail("no-answer", "failed to get the cluster's state from any controller", {
      ...(firstError && { cause: firstError }),
      hint: "pass a working controller with --via, or use --ignore-cluster to continue without the upgrade Lease, draining or etcd checks",
    });
  }
  const membership = checkAllControllersListed(reports);
  if (!membership.ok && membership.error.code !== "not-all") return membership;
  const { nodes: known, lease } = first;
  const foreign = members.find((one) => isWorkerNode(one) && !known.some(({ name }) => name === one.name));
  if (foreign !== undefined) {
    return fail("other-cluster", `${foreign.client.label} is not a member of the same cluster as ${reports[0]?.label}`);
  }
  const labels = nodes.map(({ client }) => client.label).toSorted();
  const runId = sha256Of(JSON.stringify([nodes[0]?.client.own, labels])).slice(0, 8);
  if (lease !== undefined && !lease.holder.endsWith(runId)) {
    return upgradeLeaseHeldFailure({ holder: lease.holder, untilMs: Date.parse(lease.until) });
  }
  const leaseSeconds = PREPARE_SECONDS + upgradeUnreachableTimeoutMs(options) / 1000;
  return ok({ controllers, members, runId, leaseSeconds, first });
}

/** Gives `work` the options for waiting until the cluster has recovered from a reboot, with a progress line. */
export function retryWhileClusterRecovers<T>({ context }: Run, work: (retry: RetryOptions) => Promise<T>): Promise<T> {
  const show = createProgressLine(context);
  const retry: RetryOptions = { retryForMs: RECOVERY_TIMEOUT_MS, onWait: ({ message }) => show(`waiting: ${message}`) };
  return work(retry).finally(() => show(undefined));
}

const callCluster = <T>(
  run: Run,
  call: (client: NodeClient) => Promise<Result<T, AppError>>,
): Promise<Result<T, AppError>> => retryWhileClusterRecovers(run, (retry) => callAnyController(run, call, retry));

/** Queries the cluster's state again, and waits for a cluster that is recovering from a reboot. */
export async function queryUpgradeCluster(run: Run): Promise<Result<UpgradeClusterAnswer, AppError>> {
  const response = await callCluster(run, (client) => client.get("/v1/upgrade/cluster"));
  return response.ok ? ok(response.value.json) : response;
}

/** Takes or renews the upgrade Lease. */
export const acquireUpgradeLease = (
  run: Run,
  { runId, leaseSeconds }: UpgradeCluster,
): Promise<Result<unknown, AppError>> =>
  callCluster(run, (client) => client.post("/v1/upgrade/lease", { run: runId, seconds: leaseSeconds }));

/** Waits until a controller holds the virtual IP or has seen another machine respond for it. */
export function waitForVipHolder(run: Run, vip: string): Promise<Result<void, AppError>> {
  return callCluster(run, async (client) => {
    const response = await client.get("/v1/node");
    if (!response.ok) return response;
    const { holder, state } = response.value.json.ha ?? {};
    if (state !== "contested" && (holder === true || state === "elsewhere")) return ok(undefined);
    return fail(
      "address-unheld",
      `the virtual IP ${vip} has ${state === "contested" ? "several holders" : "no holder"}`,
    );
  });
}

/** Removes the cordons that upgrades set, including those left by an earlier run. The caller must hold the Lease. */
export async function removeUpgradeCordons(run: Run, nodes: readonly UpgradeNode[]): Promise<Result<void, AppError>> {
  const now = await queryUpgradeCluster(run);
  if (!now.ok) return now;
  for (const { name, label } of nodes.filter((node) => hasUpgradeCordon(now.value, node))) {
    const uncordoned = await callCluster(run, (client) =>
      client.post("/v1/lifecycle/cordon?undo=true", { node: name }),
    );
    if (!uncordoned.ok) return uncordoned;
    run.changes.set({ label }, "", "uncordoned");
    run.report(label, "uncordoned");
  }
  return ok(undefined);
}

/**
 * Uncordons the nodes and releases the Lease. If a node in `possiblyInTrial` may still be in its trial boot, both are
 * kept to protect it.
 */
export async function uncordonAndReleaseLease(
  run: Run,
  cluster: UpgradeCluster,
  possiblyInTrial: readonly UpgradeNode[],
): Promise<Result<unknown, AppError>> {
  for (const { client } of possiblyInTrial) {
    const status = await fetchUpgradeStatus(client);
    if (!status.ok) return status;
    if (status.value.operation?.kind === "upgrade") return fail("busy", `${client.label} is still in its trial boot`);
  }
  const held = await acquireUpgradeLease(run, cluster);
  // Another run now holds the Lease, so the cordons may be its own.
  if (!held.ok) return held.error.code === "lease-held" ? ok(undefined) : held;
  const uncordoned = await removeUpgradeCordons(run, cluster.members);
  if (!uncordoned.ok) return uncordoned;
  return callCluster(run, (client) => client.post("/v1/upgrade/lease/release", { run: cluster.runId }));
}

const hasUpgradeCordon = ({ nodes }: UpgradeClusterAnswer, node: UpgradeNode): boolean =>
  nodes.some(({ name, cordon }) => name === node.name && cordon === "upgrade");

/** Checks whether an earlier upgrade run left its Lease or a cordon behind. */
export const hasLeftoverLeaseOrCordon = ({ first, members }: UpgradeCluster): boolean =>
  first.lease !== undefined || members.some((member) => hasUpgradeCordon(first, member));
