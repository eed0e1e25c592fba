/**
 * Changes the nodes that are in service, with the same rollouts as `cctl apply` and `cctl cluster vrrp-peers`. Settings that
 * the controllers share go first, to all of them together. Other changes are applied to one node at a time, and are
 * rolled back on all nodes if any node fails.
 */
import type { ApplyBody } from "../../api/wire.ts";
import { extractClusterWideBlocks } from "../../config/with-blocks.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { rollBackPendingChange } from "../client/confirm.ts";
import { sendWriteWithProgress } from "../client/follow.ts";
import { executeControllerRollout, planControllerRollout } from "../cluster/apply.ts";
import { controllerRestartHooks } from "../cluster/restarts.ts";
import { type PlannedStep, dryRunRolloutStep, executeRollout, loadRolloutNodes } from "../cluster/rollout.ts";
import {
  type ClusterPlan,
  type PlannedMachine,
  isController,
  listChangesInOrder,
  listSharedChangeControllers,
} from "./model.ts";
import type { ApplySession } from "./session.ts";

export async function changeNodesInService(
  session: ApplySession,
  plan: ClusterPlan,
  confirmWithin: string,
): Promise<Result<unknown, AppError>> {
  const inService = plan.machines.filter(({ status }) => status.bootstrapped);
  const changed = listChangesInOrder(plan.machines);
  for (const one of inService) {
    const prepared = await prepareNode(session, one);
    if (!prepared.ok) return prepared;
  }
  const controllers = listSharedChangeControllers(plan.machines);
  const shared = controllers.length > 0 ? await changeSharedSettings(session, plan, controllers) : ok(undefined);
  if (!shared.ok) return shared;
  const rest = await changeOneAtATime(session, plan, {
    changed,
    alreadyChanged: controllers,
    confirmWithin,
  });
  if (rest.ok) for (const { machine } of changed) session.report(machine.name, "changed");
  return rest;
}

/** Rolls back what an interrupted run left unconfirmed, and stores the secrets that the change needs. */
async function prepareNode(
  { context, report }: ApplySession,
  { machine, client, pending, secrets, answer }: PlannedMachine,
): Promise<Result<unknown, AppError>> {
  if (pending !== undefined) {
    report(machine.name, "rolling back the unconfirmed change");
    const rolledBack = await rollBackPendingChange(context, { client, id: pending.id });
    if (!rolledBack.ok) return rolledBack;
  }
  if (Object.keys(secrets).length === 0) return ok(undefined);
  return client.post("/v1/config", { secrets }, { "If-Match": answer?.etag ?? "*" });
}

const changedInBetweenFailure = ({ machine }: PlannedMachine): Result<never, AppError> =>
  fail("changed-in-between", `another document was applied to ${machine.name} after the plan was made`, {
    hint: "run the same command again to see a new plan",
  });

async function changeSharedSettings(
  { context, report }: ApplySession,
  { cluster, acknowledgesPatch }: ClusterPlan,
  controllers: readonly PlannedMachine[],
): Promise<Result<unknown, AppError>> {
  const bodies = new Map<string, ApplyBody>();
  for (const { pin, text, machine } of controllers) {
    const blocks = extractClusterWideBlocks(text);
    if (!blocks.ok) return blocks;
    bodies.set(pin.address, { blocks: blocks.value, ...(acknowledgesPatch ? { acknowledge: true } : {}) });
    report(machine.name, "applying add-ons, manifests and k0s settings");
  }
  const [only, second] = controllers;
  if (only !== undefined && second === undefined) {
    const { client, pin, answer } = only;
    const write = () => client.post("/v1/config", bodies.get(pin.address) ?? {}, { "If-Match": answer?.etag ?? "*" });
    return sendWriteWithProgress(context, client, { kind: "apply", write });
  }
  const planned = await planControllerRollout(context, {
    addresses: [...bodies.keys()],
    bodyFor: (address) => ({ ...bodies.get(address), coordinated: true }),
    cluster: cluster.name,
  });
  if (!planned.ok) return planned;
  const stale = controllers.find(({ answer }, at) => answer?.etag !== planned.value[at]?.plan.etag);
  return stale === undefined ? executeControllerRollout(context, planned.value) : changedInBetweenFailure(stale);
}

async function changeOneAtATime(
  { context }: ApplySession,
  { machines, unlisted, acknowledgesPatch }: ClusterPlan,
  options: {
    readonly changed: readonly PlannedMachine[];
    /** The nodes that have a newer document than the plan saw, because their shared settings have changed. */
    readonly alreadyChanged: readonly PlannedMachine[];
    readonly confirmWithin: string;
  },
): Promise<Result<unknown, AppError>> {
  const { changed, alreadyChanged, confirmWithin } = options;
  const members = await loadRolloutNodes(
    context,
    changed.map(({ pin }) => pin.address),
  );
  if (!members.ok) return members;
  const steps: PlannedStep[] = [];
  for (const [at, member] of members.value.entries()) {
    const one = changed[at];
    if (one === undefined) throw new Error("more nodes were loaded than were asked for");
    if (!alreadyChanged.includes(one) && member.etag !== one.answer?.etag) return changedInBetweenFailure(one);
    const step = { member, body: { document: one.text, ...(acknowledgesPatch ? { acknowledge: true } : {}) } };
    const planned = await dryRunRolloutStep(step, confirmWithin);
    if (!planned.ok) return planned;
    if (planned.value.status !== "unchanged") steps.push({ ...step, plan: planned.value });
  }
  const mayHaveSeveralControllers =
    unlisted === undefined ||
    unlisted.some((member) => member.isController) ||
    machines.filter((one) => isController(one) && one.status.bootstrapped).length > 1;
  const restarting = new Set(
    steps.flatMap(({ member, plan }) => (plan.restarted.includes("k0scontroller") ? member : [])),
  );
  const hooks = controllerRestartHooks([...restarting]);
  const before: NonNullable<typeof hooks.before> = async (member) =>
    (mayHaveSeveralControllers && restarting.has(member) ? await hooks.before?.(member) : undefined) ?? ok(undefined);
  const next: NonNullable<typeof hooks.next> = async (remaining) =>
    hooks.next?.(remaining.filter(({ node }) => node.role !== "worker"));
  return executeRollout(context, steps, { ...hooks, before, next }, confirmWithin);
}
