/**
 * Chooses a controller's next step for the workers that requested the upgrade lock. Every decision is derived from the
 * workers' Nodes and the Lease, so any controller can continue after an interruption. A worker can write anything to
 * its own Node, so the limits on its lock depend only on the Lease.
 */
import { compareK0sVersions } from "../../../lib/bundle/index-steps.ts";
import type {
  UpgradeRequestingNode,
  UpgradeRequestUpdate,
  UpgradeLeaseRecord,
  FailedNodeTrialBoot,
  UpgradeLockRequest,
  UpgradeLockDecision,
  UpgradeLease,
} from "../../../k0s/cluster/model.ts";
import { UPGRADE_CORDON_SUFFIX } from "../../../k0s/nodes/parse.ts";
import { type AppError, appError, formatErrorOnOneLine } from "../../../lib/core/app-error.ts";

const MINUTE_MS = 60_000;
/** How long a worker's upgrade Lease lasts. The Lease is never renewed. */
export const WORKER_UPGRADE_LEASE_MS = 50 * MINUTE_MS;
/** This much of the Lease must remain to cover a drain, a slow server's boot, the trial and a rollback boot. */
const MIN_REMAINING_LEASE_MS = 40 * MINUTE_MS;
/** A worker cannot get the lock twice in a row within this time, so other nodes always get a chance. */
const COOLDOWN_MS = 60 * MINUTE_MS;
/**
 * Refusal messages are truncated because they are stored in an annotation, and a failed drain lists every remaining
 * pod.
 */
const MESSAGE_LENGTH = 2000;

export interface UpgradeGrantContext {
  /** The controller that is making the decision. */
  readonly own: { readonly name: string; readonly k0sVersion: string; readonly isBusy: boolean };
  /** The number of controllers in the cluster, or Infinity if it is unknown. */
  readonly controllers: number;
  readonly record: UpgradeLeaseRecord;
  readonly nowMs: number;
}

export type UpgradeLockGrantAction = { readonly node: UpgradeRequestingNode } & (
  | { readonly kind: "change"; readonly change: UpgradeRequestUpdate }
  | { readonly kind: "release"; readonly holder: string; readonly failed?: FailedNodeTrialBoot }
  | { readonly kind: "take"; readonly holder: string }
  | { readonly kind: "drain"; readonly holder: string; readonly request: UpgradeLockRequest }
);

const formatHolder = (worker: string, controller: string): string => `the timer of ${worker} (through ${controller})`;
const isLockForWorker = (worker: string, holder = ""): boolean => holder.startsWith(`the timer of ${worker} (through `);
const isCordonedForUpgrade = ({ name, cordonedBy }: UpgradeRequestingNode): boolean =>
  isLockForWorker(name, cordonedBy) && cordonedBy.endsWith(UPGRADE_CORDON_SUFFIX);

type Refused = Extract<UpgradeLockDecision, { readonly state: "refused" }>;

export const createUpgradeLockRefusal = (reason: Refused["reason"], message: string): Refused => ({
  state: "refused",
  reason,
  message: message.slice(0, MESSAGE_LENGTH),
});

/**
 * Returns an error if the release has failed its trial boot on another node. A failure reported by a worker blocks only
 * other workers, not controllers.
 */
export function checkReleaseFailedElsewhere(
  { failed }: UpgradeLeaseRecord,
  role: FailedNodeTrialBoot["role"],
  version: string,
): AppError | undefined {
  const trial = failed.find((one) => one.version === version && (one.role === "controller" || role === "worker"));
  if (trial === undefined) return undefined;
  return appError("failed-elsewhere", `release ${version} failed its trial boot on ${trial.node}`, {
    hint: "to install it anyway, run cctl upgrade",
  });
}

/**
 * Cleanup after earlier upgrades comes before granting a new lock, because the next drain moves pods onto those nodes.
 */
export function planNextUpgradeLockAction(
  requesters: readonly UpgradeRequestingNode[],
  context: UpgradeGrantContext,
): UpgradeLockGrantAction | undefined {
  const { lease } = context.record;
  const steps = requesters.flatMap(
    (node) =>
      (lease !== undefined && isLockForWorker(node.name, lease.holder)
        ? planWhileLocked(node, lease, context)
        : planWhileUnlocked(node, context)) ?? [],
  );
  return steps.find(({ kind }) => kind !== "take" && kind !== "drain") ?? steps[0];
}

function planWhileLocked(
  node: UpgradeRequestingNode,
  { holder, untilMs }: UpgradeLease,
  context: UpgradeGrantContext,
): UpgradeLockGrantAction | undefined {
  const { own, nowMs } = context;
  const { request, answer, failed } = node;
  if (answer?.state === "granted" && answer.id === request?.id) return undefined;
  if (answer?.state !== "granted" && answer?.state !== "refused") {
    // Leave this to the controller that took the Lease. It may be draining, and its kubectl would cordon the node again
    // after an uncordon here.
    if (holder !== formatHolder(node.name, own.name)) return undefined;
    if (
      request !== undefined &&
      untilMs - nowMs >= MIN_REMAINING_LEASE_MS &&
      hasControllerApproval(node, request, context)
    ) {
      return own.isBusy ? undefined : { kind: "drain", node, holder, request };
    }
  }
  // Uncordon before releasing the Lease, because the next node's drain moves pods onto this one.
  if (isCordonedForUpgrade(node)) return { kind: "change", node, change: { isUncordoned: true } };
  if (failed === undefined) return { kind: "release", node, holder };
  return { kind: "release", node, holder, failed: { role: "worker", node: node.name, version: failed } };
}

function planWhileUnlocked(
  node: UpgradeRequestingNode,
  context: UpgradeGrantContext,
): UpgradeLockGrantAction | undefined {
  const { own, record } = context;
  const { request, answer } = node;
  const change = (nodeChange: UpgradeRequestUpdate): UpgradeLockGrantAction => ({
    kind: "change",
    node,
    change: nodeChange,
  });
  const isCordoned = isCordonedForUpgrade(node);
  // Uncordon only if the Lease is free, because its current holder may have taken over the cordon.
  if (isCordoned && record.lease === undefined) return change({ isUncordoned: true });
  const settled = isCordoned ? {} : ({ isSettled: true } as const);
  const state = answer?.id === request?.id ? answer?.state : undefined;
  if (request === undefined || state === "granted" || state === "refused") {
    return isCordoned ? undefined : change(settled);
  }
  const { id } = request;
  const refusal =
    state === "draining"
      ? createUpgradeLockRefusal("controllers", "the worker's drain was interrupted")
      : findRefusal(node, request, context);
  if (refusal !== undefined) return change({ answer: { id, ...refusal }, ...settled });
  // A controller with a running operation cannot start a drain, and its k0s version may still be on trial.
  if (own.isBusy) return undefined;
  if (hasControllerApproval(node, request, context))
    return { kind: "take", node, holder: formatHolder(node.name, own.name) };
  const by = seenBy(node);
  return by.includes(own.name) ? undefined : change({ answer: { id, state: "seen", by: [...by, own.name] } });
}

const seenBy = ({ request, answer }: UpgradeRequestingNode): readonly string[] =>
  answer?.state === "seen" && answer.id === request?.id ? answer.by : [];

/**
 * A controller knows only its own k0s version, so every controller must confirm a newer k0s before the worker is
 * drained.
 */
const hasControllerApproval = (
  node: UpgradeRequestingNode,
  { id, newerK0s }: UpgradeLockRequest,
  { controllers }: UpgradeGrantContext,
): boolean =>
  newerK0s === undefined ||
  seenBy(node).length >= controllers ||
  (node.answer?.state === "draining" && node.answer.id === id);

function findRefusal(
  node: UpgradeRequestingNode,
  { version, newerK0s }: UpgradeLockRequest,
  context: UpgradeGrantContext,
): Refused | undefined {
  const { own, record, nowMs } = context;
  const { lease, last } = record;
  const failed = checkReleaseFailedElsewhere(record, "worker", version);
  if (failed !== undefined) return createUpgradeLockRefusal("failed-elsewhere", formatErrorOnOneLine(failed));
  if (lease !== undefined)
    return createUpgradeLockRefusal("lease", `the cluster's upgrade lock is held by ${lease.holder}`);
  if (newerK0s !== undefined && compareK0sVersions(newerK0s, own.k0sVersion) > 0) {
    const newer = `release ${version} has k0s ${newerK0s}, but controller ${own.name} runs ${own.k0sVersion}`;
    return createUpgradeLockRefusal("controllers", `${newer}; a worker must not be newer than its controllers`);
  }
  if (!node.isReady) return createUpgradeLockRefusal("cluster", `${node.name} is not Ready, so it cannot be drained`);
  if (last !== undefined && isLockForWorker(node.name, last.holder) && nowMs < last.renewedMs + COOLDOWN_MS) {
    return createUpgradeLockRefusal(
      "lease",
      `${node.name} was the last to hold the upgrade lock, less than an hour ago; other nodes go first`,
    );
  }
  return undefined;
}
