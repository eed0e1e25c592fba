/** Decides whether a cluster may be shut down, and in which order. */
import type { UpgradeClusterAnswer } from "../../../api/upgrade-cluster.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { type Known, listMembers } from "../../engine/model.ts";
import { isLeaderHostname, orderLeaderLast, orderVipHolderLast } from "../../engine/order.ts";
import type { RunningMachine, ShutdownPhase, ShutdownPlan, SurveyedMachine } from "./model.ts";

export const isClusterController = ({ status }: RunningMachine): boolean =>
  status.role === "controller" || status.role === "controller+worker";

export const isShuttingDown = ({ status }: RunningMachine): boolean => status.operation?.kind === "shutdown";

/** Returns the groups of machines that power off together, in order. */
export const listPowerOffGroups = ({ phases }: ShutdownPlan): readonly (readonly RunningMachine[])[] =>
  phases.filter(({ kind }) => kind === "power-off").map(({ nodes }) => nodes);

/** The cluster's state is unknown once etcd has lost its quorum, which must not keep the last machines running. */
export function planClusterShutdown(
  clusterName: string,
  machines: readonly SurveyedMachine[],
  cluster: Known<UpgradeClusterAnswer>,
): Result<ShutdownPlan, AppError> {
  const running = machines.filter((machine) => machine.state === "running");
  const allowed = checkShutdownAllowed(clusterName, running, cluster);
  if (!allowed.ok) return allowed;
  const phases = planPhases(running, cluster.ok ? cluster.value.controlPlane.leader : undefined);
  if (cluster.ok) return ok({ phases, warnings: describeMembersLeftRunning(machines, cluster.value) });
  const isClustered = running.some((machine) => isClusterController(machine) || machine.status.role === "worker");
  const warning =
    "no controller reported the cluster's state, so the upgrade Lease and members that the file does not list were not checked";
  return ok({ phases, warnings: isClustered ? [warning] : [] });
}

function planPhases(running: readonly RunningMachine[], leader: string | undefined): readonly ShutdownPhase[] {
  // The holder of the virtual IP goes last and the leader just before it, so that neither role has to move.
  const controllers = orderVipHolderLast(orderLeaderLast(running.filter(isClusterController), leader));
  const others = running.filter((machine) => !isClusterController(machine));
  const groups = [others, ...controllers.map((controller) => [controller])].filter((group) => group.length > 0);
  if (groups.length === 0) return [];
  const stops = "quorum-waived";
  return [
    {
      kind: "release-volumes",
      nodes: groups.flat(),
      stops,
      steps: ["pods that use volumes stop first, on all machines"],
    },
    ...groups.map((nodes, at): ShutdownPhase => ({
      kind: "power-off",
      stops,
      nodes,
      steps: [`${at + 1}. ${nodes.map((machine) => describeMachine(machine, leader)).join(", ")}`],
    })),
  ];
}

function describeMachine(machine: RunningMachine, leader: string | undefined): string {
  const { hostname, role, ha } = machine.status;
  const notes = [
    machine.address,
    role ?? "not in service",
    ...(isLeaderHostname(hostname, leader) ? ["leader"] : []),
    ...(ha?.holder === true ? ["holds the virtual IP"] : []),
    ...(isShuttingDown(machine) ? ["already shutting down"] : []),
  ];
  return `${machine.name} (${notes.join(", ")})`;
}

function checkShutdownAllowed(
  clusterName: string,
  running: readonly RunningMachine[],
  cluster: Known<UpgradeClusterAnswer>,
): Result<void, AppError> {
  const foreign = running.find(({ status }) => status.cluster !== undefined && status.cluster !== clusterName);
  if (foreign !== undefined) {
    const message = `${foreign.name} (${foreign.address}) belongs to cluster ${foreign.status.cluster}, but the file is for cluster ${clusterName}`;
    return fail("other-cluster", `${message}; nothing was shut down`, {
      hint: "correct the machine's address in the file",
    });
  }
  const busy = running.filter((machine) => machine.status.operation !== undefined && !isShuttingDown(machine));
  const hint = "wait until it has finished; to power off one machine regardless, run cctl shutdown NAME";
  if (busy.length > 0) {
    return fail("busy", "an operation is running; nothing was shut down", {
      details: busy.map(({ name, status: { operation } }) => `${name}: ${operation?.kind} (${operation?.id})`),
      hint,
    });
  }
  // Between two nodes of a rolling upgrade no operation runs, but the Lease is held.
  const lease = cluster.ok ? cluster.value.lease : undefined;
  if (lease === undefined) return ok(undefined);
  return fail("lease-held", "an upgrade of the cluster is in progress; nothing was shut down", {
    details: [`${lease.holder} holds the upgrade Lease until ${lease.until}`],
    hint,
  });
}

function describeMembersLeftRunning(
  machines: readonly SurveyedMachine[],
  cluster: UpgradeClusterAnswer,
): readonly string[] {
  const listed = new Set(
    machines.map((machine) => (machine.state === "running" ? machine.status.hostname : machine.name).toLowerCase()),
  );
  const ready = new Set(cluster.nodes.flatMap((node) => (node.ready ? node.name : [])));
  return [
    ...listMembers(cluster)
      .map(({ name }) => name)
      .filter((name) => !listed.has(name))
      .map((name) => `${name} is a member of the cluster, but the file does not list it, so it is not shut down`),
    ...machines
      .filter(({ name, state }) => state === "unreachable" && ready.has(name.toLowerCase()))
      .map(({ name }) => `${name} does not respond, but Kubernetes reports it as Ready, so it may still be running`),
  ];
}
