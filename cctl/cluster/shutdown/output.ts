/** Formats the plan and the outcomes of `cctl cluster shutdown`. */
import { formatClusterLabel } from "../../output/cluster-label.ts";
import { isLeaderHostname } from "../controllers.ts";
import type { RunningMachine, ShutdownOutcome } from "./model.ts";
import { isShuttingDown } from "./plan.ts";
import type { ShutdownSurvey } from "./survey.ts";

export const SHUTDOWN_OUTCOME_LABELS: Readonly<Record<ShutdownOutcome, string>> = {
  stopped: "stopped responding",
  requested: "accepted the shutdown, but has not stopped responding yet",
  failed: "the shutdown request failed",
  untouched: "still running",
  unreachable: "did not respond, so it may be off already",
  "not-enrolled": "not enrolled, so it cannot be shut down",
};

export function formatShutdownPlan(clusterName: string, { machines, plan }: ShutdownSurvey): readonly string[] {
  const describe = (machine: RunningMachine): string => {
    const { hostname, role, ha } = machine.node;
    const notes = [
      machine.address,
      role ?? "not in service",
      ...(isLeaderHostname(hostname, plan.leader) ? ["leader"] : []),
      ...(ha?.holder === true ? ["holds the virtual IP"] : []),
      ...(isShuttingDown(machine) ? ["already shutting down"] : []),
    ];
    return `${machine.name} (${notes.join(", ")})`;
  };
  const skipped = machines.flatMap((machine) => {
    if (machine.state === "running") return [];
    const reason = machine.state === "unreachable" ? ` (${machine.reason})` : "";
    return `  skipped ${machine.name}: ${SHUTDOWN_OUTCOME_LABELS[machine.state]}${reason}`;
  });
  if (plan.steps.length === 0)
    return [`no machine of cluster ${clusterName} responds; nothing was shut down`, ...skipped];
  const nodes = plan.steps.flat().map(({ node }) => node);
  return [
    `plan to shut down cluster ${formatClusterLabel(clusterName, nodes)}`,
    ...plan.steps.map((step, at) => `  ${at + 1}. ${step.map(describe).join(", ")}`),
    ...skipped,
    "  pods that use volumes stop first, on all machines",
    "  pods get their grace period; no node is cordoned or drained",
  ];
}
