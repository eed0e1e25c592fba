/**
 * Implements `cctl cluster shutdown`. It neither cordons nor drains: pods have nowhere to move to, an eviction hangs once
 * etcd has lost its quorum, and the cluster must come back when the machines are powered on.
 */
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import type { ParsedArguments } from "../../../lib/core/arguments.ts";
import { type Result, err, ok } from "../../../lib/core/result.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../../cli/context.ts";
import { requireClusterFilePath, requiredClusterFileFlag } from "../../cli/required-cluster-file.ts";
import { type ClusterFileNodes, notEnrolledError, readClusterFileNodes } from "../../nodes/cluster-nodes.ts";
import { MAX_CONCURRENT_NODES } from "../../nodes/many-nodes.ts";
import { POWER_OFF_CAVEAT, requestPowerOff, waitUntilNodeIsSilent } from "../../actions/power-off.ts";
import { printJsonOrYaml } from "../../shell/print-response.ts";
import { describeTunnelLoss } from "../../actions/tunnel-warning.ts";
import { executePhases, firstFailureToResult } from "../../engine/execute.ts";
import { forEachNode } from "../../engine/for-each-node.ts";
import { formatLabels } from "../../engine/model.ts";
import { createRun } from "../../engine/run.ts";
import { escapeControlChars } from "../../output/printable.ts";
import { withNodeListReadOnce } from "../../store/store.ts";
import type { RunningMachine, ShutdownRun, ShutdownPlan, SurveyedMachine } from "./model.ts";
import { SHUTDOWN_OUTCOME_LABELS, formatShutdownPlan, getOutcome, listReportedMachines } from "./output.ts";
import { isShuttingDown, listPowerOffGroups } from "./plan.ts";
import { surveyAndPlanShutdown } from "./survey.ts";
import { releaseClusterVolumes } from "./volumes.ts";
import { formatLines, printProgress } from "../../engine/progress.ts";
import { confirmPlan } from "../../shell/change.ts";
import { buildRunReport } from "../../engine/report.ts";

export const clusterShutdownCommand: CctlCommand = {
  words: ["cluster", "shutdown"],
  operands: "",
  summary: "Power off all machines of a cluster file, workers first",
  example: "cctl cluster shutdown -f cluster.yaml --dry-run",
  flags: [requiredClusterFileFlag, { name: "dry-run", help: "Show the plan without executing it" }],
  run: shutDownCluster,
};

async function shutDownCluster(context: CctlContext, { flags }: ParsedArguments): Promise<Result<number, AppError>> {
  const path = requireClusterFilePath(clusterShutdownCommand, flags);
  if (!path.ok) return path;
  const file = await readClusterFileNodes(context, path.value);
  if (!file.ok) return file;
  const notEnrolled = file.value.machines.flatMap(({ machine, pinned }) => (pinned === undefined ? machine.name : []));
  if (notEnrolled.length === file.value.machines.length) return err(notEnrolledError(notEnrolled, path.value));

  const run = createShutdownRun(context);
  const survey = await surveyAndPlanShutdown(run.context, file.value);
  if (!survey.ok) return survey;
  const isDryRun = flags.has("dry-run");
  const { machines, plan } = survey.value;
  const ended = plan.ok ? await confirmAndShutDown(run, file.value, { machines, plan: plan.value, isDryRun }) : plan;
  const isPlanned = isDryRun && plan.ok && plan.value.phases.length > 0;
  const result = ended.ok && !isPlanned ? checkAllWereReached(machines, notEnrolled, path.value) : ended;
  if (context.output !== "text") {
    const report = buildRunReport({
      ...(result.ok ? isDryRun && { status: "planned" } : { error: result.error }),
      changes: run.changes,
      machines: listReportedMachines(run, survey.value),
    });
    printJsonOrYaml(context, { ...report, cluster: file.value.clusterName, warnings: run.warnings });
  }
  return result.ok ? ok(cctlExitCodes.done) : result;
}

interface PlannedShutdown {
  readonly machines: readonly SurveyedMachine[];
  readonly plan: ShutdownPlan;
  readonly isDryRun: boolean;
}

async function confirmAndShutDown(
  run: ShutdownRun,
  file: ClusterFileNodes,
  { machines, plan, isDryRun }: PlannedShutdown,
): Promise<Result<void, AppError>> {
  const groups = listPowerOffGroups(plan);
  const lostTunnels = groups
    .flat()
    .flatMap(({ client, status }) => describeTunnelLoss("shutdown", client, status) ?? []);
  for (const warning of [...plan.warnings, ...lostTunnels]) run.warn(warning);

  const count = groups.flat().length;
  const question = `Shut down ${count} ${count === 1 ? "machine" : "machines"} of cluster ${file.clusterName}`;
  const shouldExecute = !isDryRun && count > 0;
  const text = formatLines(formatShutdownPlan(file.clusterName, machines, plan));
  const agreed = await confirmPlan(run.context, { text, question: shouldExecute ? question : undefined });
  const result = agreed.ok && shouldExecute ? await executeShutdown(run, file, plan) : agreed;
  if (run.outcomes.size === 0) return result;
  for (const [label, outcome] of run.outcomes) run.changes.set({ label }, "", SHUTDOWN_OUTCOME_LABELS[outcome]);
  if (result.ok) return ok(printProgress(run.context, POWER_OFF_CAVEAT));
  for (const machine of machines) run.changes.set(machine, "", SHUTDOWN_OUTCOME_LABELS[getOutcome(run, machine)]);
  const details = run.changes.format();
  // The message lists every machine, but the record holds only changes.
  for (const machine of machines) if (!run.outcomes.has(machine.name)) run.changes.set(machine, "", undefined);
  return fail(result.error.code, "the shutdown stopped before it finished", {
    cause: result.error,
    details,
    hint: "run the same command again to continue; machines that are off are skipped",
  });
}

function checkAllWereReached(
  machines: readonly SurveyedMachine[],
  notEnrolled: readonly string[],
  path: string,
): Result<void, AppError> {
  if (notEnrolled.length > 0)
    return fail("not-enrolled", "not every machine was shut down", {
      cause: notEnrolledError(notEnrolled, path),
    });
  // From here a machine that is off looks like one behind a broken network, and a script may cut the power next.
  const unreachable = machines.flatMap(({ name, state }) => (state === "unreachable" ? name : []));
  if (unreachable.length === 0) return ok(undefined);
  return fail("unreachable", `the shutdown request could not be sent to ${unreachable.join(", ")}`, {
    hint: "a machine that does not respond is either off already or cut off from this computer; check before you cut the power",
  });
}

function createShutdownRun(context: CctlContext): ShutdownRun {
  const warnings: string[] = [];
  return {
    ...createRun({ ...context, store: withNodeListReadOnce(context.store) }, []),
    warn(warning) {
      warnings.push(warning);
      context.notify(`warning: ${escapeControlChars(warning)}`);
    },
    warnings,
    outcomes: new Map(),
  };
}

async function executeShutdown(
  run: ShutdownRun,
  file: ClusterFileNodes,
  plan: ShutdownPlan,
): Promise<Result<void, AppError>> {
  const { context } = run;
  const names = new Set(plan.phases.flatMap(({ nodes }) => nodes.map(({ name }) => name)));
  if (!context.hasYesFlag) {
    // An upgrade may have started while the question was open, and a node accepts a shutdown during an upgrade.
    const machines = file.machines.filter(({ machine }) => names.has(machine.name));
    const again = await surveyAndPlanShutdown(context, { ...file, machines });
    if (!again.ok) return again;
    if (!again.value.plan.ok) return again.value.plan;
  }
  return executePhases(run, plan.phases, {
    "release-volumes": (_run, { nodes }) => releaseClusterVolumes(run, nodes),
    "power-off": (_run, { nodes }) => powerOffTogether(run, nodes),
  });
}

async function powerOffTogether(
  run: ShutdownRun,
  machines: readonly RunningMachine[],
): Promise<Result<void, AppError>> {
  printProgress(run.context, `shutting down ${formatLabels(machines)}`);
  const failures = await forEachNode(run, machines, {
    batchSize: MAX_CONCURRENT_NODES,
    work: (machine) => shutDownMachine(run, machine),
  });
  return firstFailureToResult(failures);
}

async function shutDownMachine(
  { context, outcomes }: ShutdownRun,
  machine: RunningMachine,
): Promise<Result<void, AppError>> {
  const { name, address, client } = machine;
  const requested = isShuttingDown(machine) ? ok(undefined) : await requestPowerOff(client);
  outcomes.set(name, requested.ok ? "requested" : "failed");
  if (!requested.ok) return requested;
  const silent = await waitUntilNodeIsSilent(context, { name: address, label: client.label });
  if (!silent.ok) return silent;
  outcomes.set(name, "stopped");
  printProgress(context, `${name}: ${SHUTDOWN_OUTCOME_LABELS.stopped}`);
  return silent;
}
