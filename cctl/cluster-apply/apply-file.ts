/**
 * Runs the stages of `cctl cluster apply`: snapshot, plan, confirm, execute, verify. A plan is made from what the
 * machines report, so the same command continues after an interruption at any point.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { shellQuote } from "../../lib/core/shell-quote.ts";
import { type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { requireUserConfirmation } from "../shell/confirmation-prompt.ts";
import { printJsonOrYaml } from "../shell/print-response.ts";
import { checkPhases, withChangeRecord } from "../engine/execute.ts";
import { formatLabels } from "../engine/model.ts";
import { listHubPeers } from "../output/hub-peers.ts";
import { escapeControlChars } from "../output/printable.ts";
import { createApplyRun, executeClusterPlan } from "./execute/execute.ts";
import { saveAppliedTunnels } from "./discover/hub-store.ts";
import { writeKubeconfig } from "./kubeconfig/write.ts";
import { type ClusterPlan, problemFromError } from "./model.ts";
import {
  formatClusterPlan,
  formatLeftAlone,
  formatNodeWarnings,
  formatPeersForHub,
  formatResult,
  isPlanRefused,
  listRefusingNodes,
  toPlanJson,
} from "./output.ts";
import { planCluster } from "./plan/plan.ts";
import type { SecretSources } from "./discover/secrets.ts";
import type { ApplySession } from "./session.ts";
import { takeClusterSnapshot } from "./discover/snapshot.ts";
import { verifyDryRun, verifyMachines } from "./execute/verify.ts";

export interface ApplyOptions extends SecretSources {
  /** The cluster file's path, as the operator typed it. */
  readonly file: string;
  readonly kubeconfig: string | undefined;
  readonly skipsKubeconfig: boolean;
  readonly isDryRun: boolean;
}

const MAX_PLAN_ATTEMPTS = 5;
/** A server may take this long to reboot after its reset. */
const MIN_REBOOT_WAIT_MS = 15 * 60_000;

type Outcome = "planned" | "refused" | "unchanged" | "applied";

/** Prints the plan and the result through `context`, because the session's context discards standard output. */
export async function applyClusterFile(
  context: CctlContext,
  session: ApplySession,
  options: ApplyOptions,
): Promise<Result<number, AppError>> {
  const result = await planAndApply(context, session, options);
  if (result.ok) return result;
  const hint = session.changes.isEmpty() ? undefined : "fix the cause, then run the same command again to continue";
  return err(withChangeRecord(result.error, session.changes, hint));
}

async function planAndApply(
  context: CctlContext,
  session: ApplySession,
  options: ApplyOptions,
): Promise<Result<number, AppError>> {
  const { changes, initialStatuses } = session;
  const planned = await snapshotAndPlan(session, options);
  if (!planned.ok) return planned;
  const plan = planned.value;
  changes.include(plan.machines);
  for (const { label, status } of plan.machines) if (!initialStatuses.has(label)) initialStatuses.set(label, status);
  const hasWork = plan.phases.length > 0;
  const print = context.output === "text" ? context.io.out : context.io.err;
  const printJson = (status: Outcome, more: object = {}): void => {
    if (context.output !== "text") printJsonOrYaml(context, { status, ...toPlanJson(plan), ...more });
  };
  if (isPlanRefused(plan) || hasWork) print(formatClusterPlan(plan, context.paint));
  for (const warning of formatNodeWarnings(plan)) context.io.err(`${warning}\n`);
  if (isPlanRefused(plan)) {
    printJson("refused");
    const refusing = listRefusingNodes(plan);
    return fail("refused", `the plan was refused${refusing.length === 0 ? "" : ` by ${formatLabels(refusing)}`}`);
  }
  if (options.isDryRun) {
    const matches = verifyDryRun(session, plan);
    if (!matches.ok) return matches;
    if (!hasWork) print(formatResult(plan, "planned") + formatLeftAlone(plan));
    printJson(hasWork ? "planned" : "unchanged");
    return ok(cctlExitCodes.done);
  }
  const agreed = hasWork ? await confirmPlan(context, plan) : ok(undefined);
  const executed = agreed.ok ? await executeClusterPlan(session, plan) : agreed;
  if (!executed.ok) return executed;
  if (plan.isPartial) {
    const isRebooting = plan.machines.some(({ action }) => action === "replace");
    const waitMs = Math.max(session.waitMs, isRebooting ? MIN_REBOOT_WAIT_MS : 0);
    return planAndApply(context, { ...session, waitMs }, options);
  }

  const saved = await saveAppliedTunnels(session, plan);
  if (!saved.ok) return saved;
  const peers = listHubPeers(session.record.get().machines);
  if (context.output === "text") print(formatPeersForHub(plan, peers));

  // The kubeconfig is written even if a machine is unhealthy, because it helps to find the cause.
  const verified = await verifyMachines(session, plan);
  const kubeconfig = options.skipsKubeconfig
    ? undefined
    : (options.kubeconfig ?? `${session.record.localName()}.kubeconfig`);
  const written =
    context.io.signal.aborted || kubeconfig === undefined ? verified : await writeKubeconfig(session, plan, kubeconfig);
  if (!verified.ok) return verified;
  if (!written.ok) return written;
  const outcome = changes.isEmpty() ? "unchanged" : "applied";
  if (context.output === "text") {
    const record = changes.isEmpty() ? [] : changes.format().map((line) => `  ${escapeControlChars(line)}\n`);
    print(
      [
        formatResult(plan, outcome, verified.value),
        ...record,
        formatLeftAlone(plan),
        formatNextSteps(options, kubeconfig),
      ].join(""),
    );
  }
  printJson(outcome, { kubeconfig, changes: changes.list(), ...(plan.cluster.hub && { peers }) });
  return ok(cctlExitCodes.done);
}

/** Starts over if a machine responds and then disappears, as one does when it reboots after its installation. */
async function snapshotAndPlan(session: ApplySession, options: ApplyOptions): Promise<Result<ClusterPlan, AppError>> {
  const { clock, io } = session.context;
  const deadlineMs = clock.monotonicMs() + session.waitMs;
  for (let attempt = 1; ; attempt += 1) {
    const snapshot = await takeClusterSnapshot(session, options);
    if (snapshot.ok) return ok(await withQuorumCheck(session, planCluster(snapshot.value)));
    const canRetry = attempt < MAX_PLAN_ATTEMPTS && clock.monotonicMs() < deadlineMs && !io.signal.aborted;
    if (snapshot.error.code !== "unreachable" || !canRetry) return snapshot;
    io.err(`cctl: note: ${escapeControlChars(snapshot.error.message)}; looking for the machines again\n`);
  }
}

async function withQuorumCheck(session: ApplySession, plan: ClusterPlan): Promise<ClusterPlan> {
  const checked = isPlanRefused(plan) ? ok(undefined) : await checkPhases(createApplyRun(session, plan), plan.phases);
  return checked.ok ? plan : { ...plan, problems: [problemFromError(checked.error)] };
}

function confirmPlan(
  context: CctlContext,
  { cluster, machines, departures }: ClusterPlan,
): Promise<Result<void, AppError>> {
  const isJoinPostponed = machines.some(({ action }) => action === "replace");
  const disks = isJoinPostponed ? [] : machines.flatMap(({ answer }) => answer?.firstBoot?.disks ?? []);
  const erased = disks.filter(({ effect }) => effect === "erased").length;
  const reset = departures.filter((one) => one.reset !== undefined);
  const losses = [
    ...(reset.length === 0 ? [] : [`reset ${formatLabels(reset)}`]),
    ...(erased === 0 ? [] : [`erase the data on ${erased} ${erased === 1 ? "disk" : "disks"}`]),
  ];
  context.io.err("\n");
  const question = [`Apply this plan to cluster ${cluster.name}`, ...losses].join(", and ");
  // An earlier plan of this run may have changed machines.
  return requireUserConfirmation(context, question, "this plan was not applied");
}

const formatNextSteps = ({ file }: ApplyOptions, kubeconfig: string | undefined): string =>
  `Next:\n  cctl status -f ${shellQuote(file)}\n` +
  (kubeconfig === undefined ? "" : `  kubectl --kubeconfig ${shellQuote(kubeconfig)} get nodes\n`);
