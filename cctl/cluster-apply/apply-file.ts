/**
 * Runs the stages of `cctl cluster apply`: claim, inspect, plan, confirm, change, set up. Every stage starts from what
 * the machines report, so the same command continues after an interruption at any point.
 */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import { shellQuote } from "../../lib/core/shell-quote.ts";
import { type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { requireUserConfirmation } from "../client/confirmation-prompt.ts";
import { printJsonOrYaml } from "../client/print-response.ts";
import { escapeControlChars } from "../output/printable.ts";
import { changeNodesInService } from "./change-nodes.ts";
import { findAndClaimMachines } from "./claim.ts";
import { type PlanOptions, planCluster } from "./dry-run.ts";
import { runFirstBoots } from "./first-boots.ts";
import { inspectMachines } from "./inspect.ts";
import { writeKubeconfig } from "./kubeconfig.ts";
import { type ClusterPlan, formatMachineNames } from "./model.ts";
import { formatClusterPlan, formatNodeWarnings, formatUnlisted, listRefusingMachines, toPlanJson } from "./output.ts";
import type { ApplySession } from "./session.ts";

export interface ApplyOptions extends PlanOptions {
  /** The cluster file's path, as the operator typed it. */
  readonly file: string;
  readonly kubeconfig: string | undefined;
  readonly confirmWithin: string;
  readonly isDryRun: boolean;
}

const MAX_PLAN_ATTEMPTS = 5;

type Outcome = "planned" | "refused" | "unchanged" | "applied";

/** Prints the plan and the result through `context`, because the session's context discards standard output. */
export async function applyClusterFile(
  context: CctlContext,
  session: ApplySession,
  options: ApplyOptions,
  hasApplied = false,
): Promise<Result<number, AppError>> {
  const planned = await findMachinesAndPlan(session, options);
  if (!planned.ok) return planned;
  const plan = planned.value;
  const refusing = listRefusingMachines(plan);
  const isRefused = refusing.length > 0 || plan.problems.length > 0;
  const hasWork = plan.machines.some(({ action, pending }) => action !== "none" || pending !== undefined);
  const print = context.output === "text" ? context.io.out : context.io.err;
  const printJson = (status: Outcome, more: object = {}): void => {
    if (context.output !== "text") printJsonOrYaml(context, { status, ...toPlanJson(plan), ...more });
  };
  if (isRefused || hasWork) print(formatClusterPlan(plan, context.paint));
  for (const warning of formatNodeWarnings(plan)) context.io.err(`${warning}\n`);
  if (isRefused) {
    printJson("refused");
    const by = refusing.length === 0 ? "" : ` by ${formatMachineNames(refusing)}`;
    return fail("refused", `the plan was refused${by}; nothing${hasApplied ? " more" : ""} was changed on any machine`);
  }
  if (options.isDryRun) {
    if (!hasWork) print(formatResult(plan, "unchanged"));
    printJson(hasWork ? "planned" : "unchanged");
    return ok(cctlExitCodes.done);
  }
  const executed = hasWork ? await confirmAndExecute(context, session, plan, options) : ok(undefined);
  if (!executed.ok) return executed;
  if (plan.isPartial) return applyClusterFile(context, session, options, true);
  const kubeconfig = options.kubeconfig ?? `${session.record.localName()}.kubeconfig`;
  const written = await writeKubeconfig(session, plan, kubeconfig);
  if (!written.ok) return written;
  const outcome = hasWork || hasApplied ? "applied" : "unchanged";
  if (context.output === "text") print(formatResult(plan, outcome) + formatNextSteps(options.file, kubeconfig));
  printJson(outcome, { kubeconfig });
  return ok(cctlExitCodes.done);
}

/**
 * Starts over if a machine responds and then disappears, as one does when it reboots after its installation. Nothing
 * has been changed at that point.
 */
async function findMachinesAndPlan(
  session: ApplySession,
  options: PlanOptions,
): Promise<Result<ClusterPlan, AppError>> {
  const { clock, io } = session.context;
  const deadlineMs = clock.monotonicMs() + session.waitMs;
  for (let attempt = 1; ; attempt += 1) {
    const found = await findAndClaimMachines(session);
    const inspected = found.ok ? await inspectMachines(session, found.value) : found;
    const planned = inspected.ok ? await planCluster(session, inspected.value, options) : inspected;
    const canRetry = attempt < MAX_PLAN_ATTEMPTS && clock.monotonicMs() < deadlineMs && !io.signal.aborted;
    if (planned.ok || planned.error.code !== "unreachable" || !canRetry) return planned;
    io.err(`cctl: note: ${escapeControlChars(planned.error.message)}; looking for the machines again\n`);
  }
}

async function confirmAndExecute(
  context: CctlContext,
  session: ApplySession,
  plan: ClusterPlan,
  { confirmWithin }: ApplyOptions,
): Promise<Result<unknown, AppError>> {
  const disks = plan.machines.flatMap(({ answer }) => answer?.firstBoot?.disks ?? []);
  const erased = disks.filter(({ effect }) => effect === "erased").length;
  const loss = erased === 0 ? "" : `, and erase the data on ${erased} ${erased === 1 ? "disk" : "disks"}`;
  context.io.err("\n");
  const agreed = await requireUserConfirmation(context, `Apply this plan to cluster ${plan.cluster.name}${loss}`);
  // Nodes in service change first, so that they know a new machine as a peer and agree with it on shared settings.
  const changed = agreed.ok ? await changeNodesInService(session, plan, confirmWithin) : agreed;
  return changed.ok ? runFirstBoots(session, plan) : changed;
}

function formatResult(plan: ClusterPlan, outcome: Outcome): string {
  const count = plan.machines.length;
  const machines =
    count === 1
      ? "its machine is in service and matches"
      : `${count === 2 ? "both" : `all ${count}`} machines are in service and match`;
  const summary = `cluster ${escapeControlChars(plan.cluster.name)}: ${outcome === "applied" ? "applied" : "no change"}; ${machines} the file`;
  return `${[summary, ...formatUnlisted(plan)].join("\n")}\n`;
}

const formatNextSteps = (file: string, kubeconfig: string): string =>
  `Next:\n  cctl status -f ${shellQuote(file)}\n  kubectl --kubeconfig ${shellQuote(kubeconfig)} get nodes\n`;
