/** Decides which workloads `cctl cluster apply` waits for: those of the file and k0s's own, without a grace period. */
import type { CheckCode } from "../../api/checks/table.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import type { UnreadyWorkload } from "../../k0s/workload/model.ts";
import type { HealthEvaluation } from "./health.ts";

export interface WorkloadExpectations {
  /** False without a worker or a CNI. */
  readonly runsPods: boolean;
  /** The lower-case names of the machines that the run covers. It does not wait for the pods of any other. */
  readonly machines: ReadonlySet<string>;
}

const WAITED_FOR_CODES: readonly CheckCode[] = ["system-workload-down", "workload-down"];

/** Returns why it would be in vain to wait for a workload, if it would. */
function findExcuse({ isDrained, downNodes = [] }: UnreadyWorkload, machines: ReadonlySet<string>): string | undefined {
  if (isDrained === true) return "a Node is cordoned";
  const skipped = downNodes.find((name) => !machines.has(name));
  return skipped && `${skipped} is not part of this run`;
}

/** Removes the failed checks that `evaluateWorkloads` evaluates more precisely. */
export function withoutWorkloadChecks(status: NodeAnswer): NodeAnswer {
  const checks = status.health.checks.filter(({ code }) => !WAITED_FOR_CODES.some((each) => each === code));
  return { ...status, health: { ...status.health, checks } };
}

/** Workers and nodes with the simulator report no workloads. */
export function evaluateWorkloads(
  { workloads }: NodeAnswer,
  { runsPods, machines }: WorkloadExpectations,
): HealthEvaluation {
  const problems: string[] = [];
  const warnings: string[] = [];
  if (workloads === undefined || !runsPods) return { problems, warnings };
  if (workloads.unknown !== undefined) return { problems: [`workloads: ${workloads.unknown}`], warnings };
  for (const workload of workloads.notReady.filter(({ origin }) => origin !== "label")) {
    const text = `workload ${workload.name}: ${workload.message}`;
    const excuse = findExcuse(workload, machines);
    if (excuse === undefined) problems.push(text);
    else warnings.push(`${text}; not waited for, because ${excuse}`);
  }
  return { problems, warnings };
}
