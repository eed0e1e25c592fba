/**
 * Coordinates an upgrade with the nodes' cluster (Lease, drain and etcd checks), through whichever controller responds.
 */
import type { ErrorCode } from "../../lib/core/error-code.ts";
import type { ApiPath, BodyAt } from "../../api/requests.ts";
import type { UpgradeClusterAnswer } from "../../api/upgrade-cluster.ts";
import { upgradeLeaseHeldFailure } from "../../k0s/cluster/model.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { sha256Of } from "../../lib/core/sha256.ts";
import type { NodeClient, PendingResponse } from "../client/client.ts";
import type { CctlContext } from "../cli/context.ts";
import { createProgressLine } from "../client/follow.ts";
import { checkSameClusterId } from "../client/identity.ts";
import { type ControllerWithStatus, checkAllControllersListed } from "../cluster/controllers.ts";
import { fetchUpgradeStatus, printNodeMessage } from "./check.ts";
import type { UpgradeNode, UpgradeCommandOptions } from "./model.ts";
import { isClusteredNode, isControllerNode, isWorkerNode, kubernetesNodeNameOf } from "./plan.ts";
import { upgradeUnreachableTimeoutMs, followUpgradeOperation } from "./watch.ts";
import { reconnectTimeoutMs, reconnectIntervalMs } from "../client/read-stream.ts";

/** How long a cluster may take to recover after one of its controllers was down. */
const RECOVERY_TIMEOUT_MS = 5 * 60_000;
/** The time allowed for staging plus a drain of up to ten minutes. */
const PREPARE_SECONDS = 30 * 60;
/** Error codes that may clear up soon, and are therefore retried. */
const TRANSIENT_ERROR_CODES: readonly ErrorCode[] = [
  "unreachable",
  "busy",
  "kubernetes",
  "etcd",
  "members-silent",
  "address-unheld",
];

export interface ClusterUpgradeContext {
  readonly context: CctlContext;
  readonly options: UpgradeCommandOptions;
  /** The controllers named on the command line, either for upgrade or with `--via`. There is at least one. */
  readonly controllers: readonly UpgradeNode[];
  /** The nodes to upgrade that belong to this cluster. */
  readonly members: readonly UpgradeNode[];
  /**
   * The run ID. It is the same when the same operator repeats the command, so an interrupted run gets its Lease back.
   */
  readonly run: string;
  /** The cluster's state at the start of the upgrade. */
  readonly first: UpgradeClusterAnswer;
}

/**
 * Finds the nodes' cluster, or returns undefined if there is none to coordinate with. Refuses nodes from several
 * clusters, and a cluster that someone else is upgrading.
 */
export async function loadClusterUpgradeContext(
  context: CctlContext,
  options: UpgradeCommandOptions,
  { nodes, via }: { readonly nodes: readonly UpgradeNode[]; readonly via: readonly UpgradeNode[] },
): Promise<Result<ClusterUpgradeContext | undefined, AppError>> {
  const nonController = via.find((one) => !isControllerNode(one));
  if (nonController !== undefined)
    return fail("not-a-controller", `--via ${nonController.client.label} is not a cluster controller`);
  const members = nodes.filter(isClusteredNode);
  const others = via.filter(({ client }) => !nodes.some((one) => one.client.label === client.label));
  const controllers = [...others, ...members.filter(isControllerNode)];
  if (options.isClusterIgnored || members.length === 0 || controllers.length === 0) return ok(undefined);
  const sameCluster = checkSameClusterId(
    [...controllers, ...members].map(({ client: { label }, node }) => ({ label, node })),
  );
  if (!sameCluster.ok) return sameCluster;

  const reports: ControllerWithStatus[] = [];
  let first: UpgradeClusterAnswer | undefined;
  let firstError: AppError | undefined;
  for (const { client, node } of controllers) {
    const response = await client.get("/v1/upgrade/cluster");
    const cluster = response.ok ? response.value.json : undefined;
    if (!response.ok) firstError ??= response.error;
    first ??= cluster;
    reports.push({
      label: client.label,
      hostname: node.hostname,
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
  const foreign = members.find(
    (one) => isWorkerNode(one) && !known.some(({ name }) => name === kubernetesNodeNameOf(one)),
  );
  if (foreign !== undefined) {
    return fail("other-cluster", `${foreign.client.label} is not a member of the same cluster as ${reports[0]?.label}`);
  }
  const labels = nodes.map(({ client }) => client.label).toSorted();
  const run = sha256Of(JSON.stringify([nodes[0]?.client.own, labels])).slice(0, 8);
  if (lease !== undefined && !lease.holder.endsWith(run)) {
    return upgradeLeaseHeldFailure({ holder: lease.holder, untilMs: Date.parse(lease.until) });
  }
  return ok({ context, options, controllers, members, run, first });
}

/** Tries each controller in turn, and all of them again while the cluster may still be recovering. */
async function callAnyController<T>(
  { context, controllers }: ClusterUpgradeContext,
  call: (client: NodeClient) => Promise<Result<T, AppError>>,
  retryForMs = RECOVERY_TIMEOUT_MS,
): Promise<Result<T, AppError>> {
  const { clock, io } = context;
  const untilMs = clock.monotonicMs() + retryForMs;
  const show = createProgressLine(context);
  let last: Result<T, AppError> = fail("no-answer", "no controller was specified");
  try {
    for (;;) {
      for (const { client } of controllers) {
        last = await call(client);
        if (last.ok || !TRANSIENT_ERROR_CODES.includes(last.error.code)) return last;
        show(`waiting: ${last.error.message}`);
        // Every controller that can tell at all would tell the same.
        if (last.error.code === "members-silent") break;
      }
      if (clock.monotonicMs() >= untilMs) return last;
      await clock.sleep(reconnectIntervalMs, io.signal);
    }
  } finally {
    show(undefined);
  }
}

const post = <Path extends ApiPath<"POST">>(
  cluster: ClusterUpgradeContext,
  path: Path,
  body: NoInfer<BodyAt<"POST", Path>>,
  retryForMs?: number,
): PendingResponse<"POST", Path> => callAnyController(cluster, (client) => client.post(path, body), retryForMs);

export async function fetchUpgradeClusterState(
  cluster: ClusterUpgradeContext,
): Promise<Result<UpgradeClusterAnswer, AppError>> {
  const response = await callAnyController(cluster, (client) => client.get("/v1/upgrade/cluster"));
  return response.ok ? ok(response.value.json) : response;
}

/**
 * Takes or renews the upgrade Lease for the longest time that one node can need, because nobody could renew it while
 * the only controller reboots.
 */
export const acquireUpgradeLease = (cluster: ClusterUpgradeContext): Promise<Result<unknown, AppError>> =>
  post(cluster, "/v1/upgrade/lease", {
    run: cluster.run,
    seconds: PREPARE_SECONDS + upgradeUnreachableTimeoutMs(cluster.options) / 1000,
  });

/**
 * Checks that the cluster can do without this controller. `retryForMs` is how long to wait for the other controllers.
 */
export const checkControllerCanReboot = (
  cluster: ClusterUpgradeContext,
  one: UpgradeNode,
  retryForMs?: number,
): Promise<Result<unknown, AppError>> =>
  post(cluster, "/v1/upgrade/spare", { controller: one.node.hostname }, retryForMs);

export async function drainForUpgrade(
  cluster: ClusterUpgradeContext,
  one: UpgradeNode,
): Promise<Result<unknown, AppError>> {
  const { context } = cluster;
  const body = { node: kubernetesNodeNameOf(one) };
  printNodeMessage(context, one.client, "draining");
  const cordoned = await post(cluster, "/v1/lifecycle/cordon?upgrade=true", body);
  if (!cordoned.ok) return cordoned;
  return callAnyController(cluster, async (client) => {
    const started = await client.post("/v1/lifecycle/drain", body);
    return started.ok
      ? followUpgradeOperation(context, client, started.value.json.operation, reconnectTimeoutMs)
      : started;
  });
}

/** Waits until a controller holds the virtual IP or has seen another machine respond for it. */
export function waitForVipHolder(cluster: ClusterUpgradeContext, vip: string): Promise<Result<void, AppError>> {
  return callAnyController(cluster, async (client) => {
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
export async function removeUpgradeCordons(
  cluster: ClusterUpgradeContext,
  nodes: readonly UpgradeNode[],
): Promise<Result<void, AppError>> {
  const now = await fetchUpgradeClusterState(cluster);
  if (!now.ok) return now;
  for (const one of nodes) {
    const node = kubernetesNodeNameOf(one);
    if (!now.value.nodes.some(({ name, cordon }) => name === node && cordon === "upgrade")) continue;
    const uncordoned = await post(cluster, "/v1/lifecycle/cordon?undo=true", { node });
    if (!uncordoned.ok) return uncordoned;
    printNodeMessage(cluster.context, one.client, "uncordoned");
  }
  return ok(undefined);
}

/**
 * Uncordons the nodes and releases the Lease. If a node in `possiblyInTrial` may still be in its trial boot, both are
 * kept to protect it.
 */
export async function uncordonAndReleaseLease(
  cluster: ClusterUpgradeContext,
  possiblyInTrial: readonly UpgradeNode[],
): Promise<Result<unknown, AppError>> {
  for (const { client } of possiblyInTrial) {
    const status = await fetchUpgradeStatus(client);
    if (!status.ok) return status;
    if (status.value.operation?.kind === "upgrade") return fail("busy", `${client.label} is still in its trial boot`);
  }
  const held = await acquireUpgradeLease(cluster);
  // Another run now holds the Lease, so the cordons may be its own.
  if (!held.ok) return held.error.code === "lease-held" ? ok(undefined) : held;
  const uncordoned = await removeUpgradeCordons(cluster, cluster.members);
  return uncordoned.ok ? post(cluster, "/v1/upgrade/lease/release", { run: cluster.run }) : uncordoned;
}

/** Checks whether an earlier upgrade run left its Lease or a cordon behind. */
export const hasLeftoverLeaseOrCordon = ({ first, members }: ClusterUpgradeContext): boolean =>
  first.lease !== undefined ||
  first.nodes.some(
    ({ name, cordon }) => cordon === "upgrade" && members.some((one) => kubernetesNodeNameOf(one) === name),
  );
