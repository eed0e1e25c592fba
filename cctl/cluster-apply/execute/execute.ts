/** Executes a plan of `cctl cluster apply`. */
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { rollBackPendingChange } from "../../actions/confirm.ts";
import { executeCopies } from "../../applications/copy.ts";
import { executeRestores, executeStarts } from "../../applications/roll-back.ts";
import { type PhaseExecutors, executePhases, failuresToResult } from "../../engine/execute.ts";
import { forEachNode } from "../../engine/for-each-node.ts";
import { executeRollingChange } from "../../engine/rolling-change.ts";
import { type Run, createRun } from "../../engine/run.ts";
import { executeSharedChange } from "../../engine/shared-change.ts";
import { MAX_CONCURRENT_NODES, mapConcurrently } from "../../nodes/many-nodes.ts";
import type { ApplyPhase, ClusterPlan, MachinePhase, RollBackPhase } from "../model.ts";
import { listStayingControllers } from "../plan/lint.ts";
import { addVolumeRecoveryKeys } from "../../actions/volume-recovery-keys.ts";
import { type ApplySession, findCurrentClient } from "../session.ts";
import { executeStorageAdditions } from "./add-storage.ts";
import { restoreFounder, runFirstBoots } from "./first-boots.ts";
import { growCluster } from "./grow.ts";
import { executeProfileRestarts } from "./load-profile.ts";
import { executeMoves, executeReboots, releaseAddresses } from "./move-machines.ts";
import { drainMachines, makeLastCopies, removeMembers, resetMachines } from "./remove-machines.ts";
import { executeNodeUpdates } from "./update-nodes.ts";
import { pushImageBundles } from "./uploads.ts";
import { backUpControllers } from "../../cluster/backup-phase.ts";

export function createApplyRun({ context, report, changes }: ApplySession, plan: ClusterPlan): Run {
  const { members, departures } = plan;
  const controllers = listStayingControllers(plan);
  const leaving = new Set(departures.map(({ name }) => name));
  const hasSoleController =
    members.ok &&
    controllers.length === 1 &&
    members.value.filter(({ name, isController }) => isController && !leaving.has(name)).length === 1;
  return createRun(context, controllers, { report, changes, hasSoleController });
}

export function executeClusterPlan(session: ApplySession, plan: ClusterPlan): Promise<Result<void, AppError>> {
  const executors: PhaseExecutors<ApplyPhase> = {
    "remove-members": (run, phase) => removeMembers(session, run, plan, phase),
    "roll-back": rollBackInterruptedChanges,
    drain: drainMachines,
    "last-copy": (run, phase) => makeLastCopies(session, run, phase),
    reset: (run, phase) => resetMachines(session, run, phase),
    move: (run, phase) => executeMoves(session, run, phase),
    "reboot-moved": executeReboots,
    "release-address": releaseAddresses,
    "store-secrets": storeSecrets,
    "push-images": pushImageBundles,
    "add-storage": executeStorageAdditions,
    "recovery-keys": (run, phase) => addRecoveryKeys(session, run, phase),
    backup: backUpControllers,
    "copy-volumes": executeCopies,
    "restore-volumes": executeRestores,
    "start-pods": executeStarts,
    grow: growCluster,
    "shared-change": executeSharedChange,
    "rolling-change": executeRollingChange,
    "update-nodes": executeNodeUpdates,
    "load-profile": executeProfileRestarts,
    restore: (run) => restoreFounder(session, run, plan),
    join: (run, phase) => runFirstBoots(session, run, plan, phase),
  };
  return executePhases(createApplyRun(session, plan), plan.phases, executors);
}

/** Each node refuses a stale change itself, but by then an earlier phase may have changed other nodes. */
export async function checkPlanIsCurrent({ machines }: ClusterPlan): Promise<Result<void, AppError>> {
  const changing = machines.filter(({ status, action }) => status.bootstrapped && action !== "none");
  const results = await mapConcurrently(changing, async ({ label, client, current }) => {
    const config = await client.get("/v1/config");
    if (!config.ok) return config;
    if (config.value.json.etag === current?.etag) return ok(undefined);
    return fail("changed-in-between", `another document was applied to ${label} after the plan was made`, {
      hint: "run the same command again to see a new plan",
    });
  });
  return results.find((result) => !result.ok) ?? ok(undefined);
}

async function rollBackInterruptedChanges(run: Run, { nodes }: RollBackPhase): Promise<Result<void, AppError>> {
  const failures = await forEachNode(run, nodes, {
    last: "vip-holder",
    batchSize: MAX_CONCURRENT_NODES,
    async work(node) {
      run.report(node.label, "rolling back the unconfirmed change");
      const rollback = rollBackPendingChange({ client: node.client, id: node.pending?.id ?? "" });
      return run.changes.track(node, "unconfirmed change", "rolled back", await rollback);
    },
  });
  return failuresToResult(failures, (label) => `failed to roll back the unconfirmed change on ${label}`);
}

async function storeSecrets(run: Run, { nodes }: MachinePhase<"store-secrets">): Promise<Result<void, AppError>> {
  const failures = await forEachNode(run, nodes, {
    batchSize: MAX_CONCURRENT_NODES,
    async work(node) {
      const { client, secrets, answer } = node;
      const write = client.post("/v1/config", { secrets }, { "If-Match": answer?.etag ?? "*" });
      return run.changes.track(node, "secrets", "stored", await write);
    },
  });
  return failuresToResult(failures, (label) => `failed to store the secrets on ${label}`);
}

async function addRecoveryKeys(
  session: ApplySession,
  { context, changes }: Run,
  { nodes }: MachinePhase<"recovery-keys">,
): Promise<Result<void, AppError>> {
  await mapConcurrently(nodes, async (node) => {
    const added = await addVolumeRecoveryKeys(context, findCurrentClient(session, node), node.document);
    if (added.length > 0) changes.set(node, "recovery key", `added to ${added.join(", ")}`);
  });
  return ok(undefined);
}
