/**
 * Runs the stages of `cctl cluster apply`: discover, plan, confirm, execute, verify. A plan is made from what the
 * machines report, so the same command continues after an interruption at any point.
 */
import { ok } from "../../lib/core/result.ts";
import { shellQuote } from "../../lib/core/shell-quote.ts";
import { checkPhases } from "../engine/execute.ts";
import type { Known } from "../engine/model.ts";
import { listHubPeers } from "../output/hub-peers.ts";
import { ignoreSecrets } from "../actions/keep-out-of-git.ts";
import { escapeControlChars } from "../output/printable.ts";
import { confirmPlan } from "../shell/change.ts";
import { printWarnings } from "../shell/print-warnings.ts";
import { discoverCluster } from "./discover/snapshot.ts";
import { checkPlanIsCurrent, createApplyRun, executeClusterPlan } from "./execute/execute.ts";
import { saveMachines } from "./execute/save-machines.ts";
import { saveAppliedTunnels } from "./execute/save-tunnels.ts";
import { verifyDryRun, verifyMachines, waitForRestoredCluster } from "./execute/verify.ts";
import { writeUntrackedKubeconfig } from "./kubeconfig/write.ts";
import { type ClusterPlan, type ClusterSnapshot, problemFromError } from "./model.ts";
import {
  findPlanRefusal,
  formatClusterPlan,
  formatDeadAddresses,
  formatClusterInheritedSettings,
  formatNodeWarnings,
  formatPeersForHub,
  formatQuestion,
  formatResult,
  isPlanRefused,
} from "./output.ts";
import { checkPreferences } from "./plan/conflicts.ts";
import { continuesClusterMove, refuseRepeatedMove } from "./plan/move-cluster.ts";
import { planCluster } from "./plan/plan.ts";
import { continuesRestore } from "./plan/restore.ts";
import type { ApplyResult } from "./report.ts";
import { type ApplySession, interruptedFailure } from "./session.ts";

export interface ApplyOptions {
  readonly kubeconfig: string | undefined;
  readonly skipsKubeconfig: boolean;
}

const MAX_PLAN_ATTEMPTS = 5;
/** A server may take this long to reboot after its reset or its installation. */
const MIN_REBOOT_WAIT_MS = 15 * 60_000;

export async function applyClusterFile(first: ApplySession, options: ApplyOptions): Promise<Known<ApplyResult>> {
  const { directory } = first.secretSources;
  if (directory !== undefined && !first.request.isDryRun) await ignoreSecrets(first.context, directory);
  for (let session = first; ;) {
    const snapshot = await discoverWithRetry(session);
    if (!snapshot.ok) return snapshot;
    const planned = refuseRepeatedMove(planCluster(snapshot.value), session.plans.at(-1));
    const plan = await withQuorumCheck(session, withPreferenceCheck(session, planned));
    const agreed = await showAndConfirm(session, plan);
    if (!agreed.ok) return agreed;
    if (session.request.isDryRun) return finishDryRun(session, plan);
    const current = await checkPlanIsCurrent(plan);
    if (!current.ok) return current;
    const saved = await saveMachines(session, plan);
    if (!saved.ok) return saved;
    const executed = await executeClusterPlan(session, plan);
    if (!executed.ok) return executed;
    if (plan.nextPlan === undefined) return verifyAndWriteKubeconfig(session, plan, options);
    if (plan.nextPlan === "reset" || plan.nextPlan === "restore")
      session = { ...session, waitMs: Math.max(session.waitMs, MIN_REBOOT_WAIT_MS) };
  }
}

/** Starts over if a machine responds and then disappears, as one does when it reboots after its installation. */
async function discoverWithRetry(session: ApplySession): Promise<Known<ClusterSnapshot>> {
  const { clock, io } = session.context;
  const deadlineMs = clock.monotonicMs() + session.waitMs;
  for (let attempt = 1; ; attempt += 1) {
    const snapshot = await discoverCluster(session);
    if (io.signal.aborted) return interruptedFailure();
    const canRetry = attempt < MAX_PLAN_ATTEMPTS && clock.monotonicMs() < deadlineMs;
    if (snapshot.ok || snapshot.error.code !== "unreachable" || !canRetry) return snapshot;
    io.err(`cctl: note: ${escapeControlChars(snapshot.error.message)}; looking for the machines again\n`);
  }
}

function withPreferenceCheck({ context, plans }: ApplySession, plan: ClusterPlan): ClusterPlan {
  const checked = checkPreferences(plan, plans);
  if (!checked.ok) return { ...plan, problems: [...plan.problems, problemFromError(checked.error)] };
  if (plans.length === 0) printWarnings(context.io, checked.value);
  return plan;
}

async function withQuorumCheck(session: ApplySession, plan: ClusterPlan): Promise<ClusterPlan> {
  const checked = isPlanRefused(plan) ? ok(undefined) : await checkPhases(createApplyRun(session, plan), plan.phases);
  return checked.ok ? plan : { ...plan, problems: [problemFromError(checked.error)] };
}

function showAndConfirm(
  { context, changes, initialStatuses, plans }: ApplySession,
  plan: ClusterPlan,
): Promise<Known<void>> {
  const isAgreed = continuesRestore(plan, plans.at(-1)) || continuesClusterMove(plan, plans.at(-1));
  plans.push(plan);
  changes.include(plan.machines);
  for (const { label, status } of plan.machines) if (!initialStatuses.has(label)) initialStatuses.set(label, status);
  for (const warning of formatNodeWarnings(plan)) context.io.err(`${warning}\n`);
  if (plans.length === 1) for (const line of formatClusterInheritedSettings(plan)) context.io.err(`${line}\n`);
  const [error, hasWork] = [findPlanRefusal(plan), plan.phases.length > 0 && !isAgreed];
  return confirmPlan(context, {
    text: error || hasWork ? formatClusterPlan(plan, context.paint) : "",
    error,
    question: hasWork && !plan.request.isDryRun ? formatQuestion(plan) : undefined,
    // An earlier plan of this run may have changed machines.
    ifDeclined: "this plan was not applied",
  });
}

function finishDryRun(session: ApplySession, plan: ClusterPlan): Known<ApplyResult> {
  const matches = verifyDryRun(session, plan);
  if (!matches.ok) return matches;
  return ok({ text: plan.phases.length > 0 ? "" : formatResult(plan, session.changes) });
}

async function verifyAndWriteKubeconfig(
  session: ApplySession,
  plan: ClusterPlan,
  options: ApplyOptions,
): Promise<Known<ApplyResult>> {
  const { context, record, changes, request } = session;
  const saved = await saveAppliedTunnels(session, plan);
  if (!saved.ok) return saved;
  const peers = listHubPeers(record.get().machines);
  if (context.output === "text") context.io.out(formatPeersForHub(plan, peers));
  // The kubeconfig is written even if a machine is unhealthy, because it helps to find the cause.
  const running = await waitForRestoredCluster(session, plan);
  const verified = running.ok ? await verifyMachines(session, plan) : running;
  const kubeconfig = options.skipsKubeconfig ? undefined : (options.kubeconfig ?? `${record.localName()}.kubeconfig`);
  const written =
    context.io.signal.aborted || kubeconfig === undefined
      ? verified
      : await writeUntrackedKubeconfig(session, plan, kubeconfig);
  if (!verified.ok) return verified;
  if (!written.ok) return written;
  const kubectl = kubeconfig === undefined ? "" : `  kubectl --kubeconfig ${shellQuote(kubeconfig)} get nodes\n`;
  return ok({
    text: `${formatResult(plan, changes, verified.value)}${formatDeadAddresses(session.plans)}Next:\n  cctl status -f ${shellQuote(request.file)}\n${kubectl}`,
    fields: { kubeconfig, ...(plan.cluster.hub && { peers }) },
  });
}
