/** Formats the plan and the outcomes of `cctl cluster shutdown`. */
import { formatClusterLabel } from "../../output/cluster-label.ts";
import type { ShutdownOutcome, ShutdownPhase, ShutdownPlan, SurveyedMachine, ShutdownRun } from "./model.ts";
import type { ShutdownSurvey } from "./survey.ts";
import type { ReportedMachine } from "../../engine/report.ts";
import { listPowerOffGroups } from "./plan.ts";

export const SHUTDOWN_OUTCOME_LABELS: Readonly<Record<ShutdownOutcome, string>> = {
  stopped: "stopped responding",
  requested: "accepted the shutdown, but has not stopped responding yet",
  failed: "the shutdown request failed",
  untouched: "still running",
  unreachable: "did not respond, so it may be off already",
  "not-enrolled": "not enrolled, so it cannot be shut down",
};

export function formatShutdownPlan(
  clusterName: string,
  machines: readonly SurveyedMachine[],
  plan: ShutdownPlan,
): readonly string[] {
  const stepsOf = (kind: ShutdownPhase["kind"]): readonly string[] =>
    plan.phases.flatMap((phase) => (phase.kind === kind ? phase.steps.map((step) => `  ${step}`) : []));
  const skipped = machines.flatMap((machine) => {
    if (machine.state === "running") return [];
    const reason = machine.state === "unreachable" ? ` (${machine.reason})` : "";
    return `  skipped ${machine.name}: ${SHUTDOWN_OUTCOME_LABELS[machine.state]}${reason}`;
  });
  if (plan.phases.length === 0)
    return [`no machine of cluster ${clusterName} responds; nothing was shut down`, ...skipped];
  const nodes = machines.flatMap((machine) => (machine.state === "running" ? machine.status : []));
  return [
    `plan to shut down cluster ${formatClusterLabel(clusterName, nodes)}`,
    ...stepsOf("power-off"),
    ...skipped,
    ...stepsOf("release-volumes"),
    "  pods get their grace period; no node is cordoned or drained",
  ];
}

export const getOutcome = ({ outcomes }: ShutdownRun, { name, state }: SurveyedMachine): ShutdownOutcome =>
  state === "running" ? (outcomes.get(name) ?? "untouched") : state;

/** Each machine is reported with its status from before the shutdown. */
export function listReportedMachines(run: ShutdownRun, { machines, plan }: ShutdownSurvey): readonly ReportedMachine[] {
  const groups = plan.ok ? listPowerOffGroups(plan.value) : [];
  return machines.map((machine) => {
    const step = groups.findIndex((members) => members.some(({ name }) => name === machine.name)) + 1;
    const fields = {
      address: machine.address,
      outcome: getOutcome(run, machine),
      ...(step > 0 && { step }),
      ...(machine.state === "unreachable" && { reason: machine.reason }),
    };
    return { ...machine, fields };
  });
}
