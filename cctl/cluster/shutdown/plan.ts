/** Decides whether a cluster may be shut down, and in which order. */
import type { UpgradeClusterAnswer } from "../../../api/upgrade-cluster.ts";
import { type AppError, fail } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { isLeaderHostname } from "../controllers.ts";
import type { RunningMachine, ShutdownPlan, SurveyedMachine } from "./model.ts";

export const isClusterController = ({ node }: RunningMachine): boolean =>
  node.role === "controller" || node.role === "controller+worker";

export const isShuttingDown = ({ node }: RunningMachine): boolean => node.operation?.kind === "shutdown";

/** `cluster` is undefined if no controller reported the cluster's state, as happens once etcd has lost its quorum. */
export function planClusterShutdown(
  clusterName: string,
  machines: readonly SurveyedMachine[],
  cluster: UpgradeClusterAnswer | undefined,
): Result<ShutdownPlan, AppError> {
  const running = machines.filter((machine) => machine.state === "running");
  const allowed = checkShutdownAllowed(clusterName, running, cluster);
  if (!allowed.ok) return allowed;

  const leader = cluster?.controlPlane.leader;
  // The holder of the virtual IP goes last and the leader just before it, so that neither role has to move.
  const rank = ({ node }: RunningMachine): number =>
    node.ha?.holder === true ? 2 : Number(isLeaderHostname(node.hostname, leader));
  const controllers = running.filter(isClusterController).toSorted((a, b) => rank(a) - rank(b));
  const others = running.filter((machine) => !isClusterController(machine));
  const steps = [others, ...controllers.map((controller) => [controller])].filter((step) => step.length > 0);

  if (cluster !== undefined) return ok({ steps, leader, warnings: describeMembersLeftRunning(machines, cluster) });
  const isClustered = controllers.length > 0 || others.some(({ node }) => node.role === "worker");
  const warning =
    "no controller reported the cluster's state, so the upgrade Lease and members that the file does not list were not checked";
  return ok({ steps, leader, warnings: isClustered ? [warning] : [] });
}

function checkShutdownAllowed(
  clusterName: string,
  running: readonly RunningMachine[],
  cluster: UpgradeClusterAnswer | undefined,
): Result<void, AppError> {
  const foreign = running.find(({ node }) => node.cluster !== undefined && node.cluster !== clusterName);
  if (foreign !== undefined) {
    const message = `${foreign.name} (${foreign.address}) belongs to cluster ${foreign.node.cluster}, but the file is for cluster ${clusterName}`;
    return fail("other-cluster", `${message}; nothing was shut down`, {
      hint: "correct the machine's address in the file",
    });
  }
  const busy = running.filter((machine) => machine.node.operation !== undefined && !isShuttingDown(machine));
  const hint = "wait until it has finished; to power off one machine regardless, run cctl shutdown NAME";
  if (busy.length > 0) {
    return fail("busy", "an operation is running; nothing was shut down", {
      details: busy.map(({ name, node: { operation } }) => `${name}: ${operation?.kind} (${operation?.id})`),
      hint,
    });
  }
  // Between two nodes of a rolling upgrade no operation runs, but the Lease is held.
  if (cluster?.lease === undefined) return ok(undefined);
  return fail("lease-held", "an upgrade of the cluster is in progress; nothing was shut down", {
    details: [`${cluster.lease.holder} holds the upgrade Lease until ${cluster.lease.until}`],
    hint,
  });
}

function describeMembersLeftRunning(
  machines: readonly SurveyedMachine[],
  { controlPlane, nodes }: UpgradeClusterAnswer,
): readonly string[] {
  const listed = new Set(
    machines.map((machine) => (machine.state === "running" ? machine.node.hostname : machine.name).toLowerCase()),
  );
  const members = new Set(
    [...controlPlane.members, ...nodes.map(({ name }) => name)].map((name) => name.toLowerCase()),
  );
  const ready = new Set(nodes.flatMap((node) => (node.ready ? node.name : [])));
  return [
    ...[...members]
      .filter((name) => !listed.has(name))
      .map((name) => `${name} is a member of the cluster, but the file does not list it, so it is not shut down`),
    ...machines
      .filter(({ name, state }) => state === "unreachable" && ready.has(name.toLowerCase()))
      .map(({ name }) => `${name} does not respond, but Kubernetes reports it as Ready, so it may still be running`),
  ];
}
