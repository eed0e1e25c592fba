/**
 * Determines a node's membership in its cluster and executes the steps that leave it. They run before a reset's point
 * of no return.
 */
import { isEtcdPeerPortOpen } from "../../k0s/cluster/etcd-peers.ts";
import { isAddressAssignedHere } from "../../k0s/vip/probe.ts";
import type { Role } from "../../config/document.ts";
import { runK0sCommand } from "../../k0s/call.ts";
import { K0S_UNITS, k0sArgvForDisplay, k0sUnitFilePath } from "../../k0s/paths.ts";
import { readEtcdMembers } from "../../k0s/cluster/query.ts";
import { findOwnEtcdMember } from "../../k0s/cluster/members.ts";
import { drainNode, readClusterNodes, setNodeCordon } from "../../k0s/nodes/drain.ts";
import { describeK0sFailure } from "../../k0s/service/control.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import { fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import { ok } from "../../lib/core/result.ts";
import type { StepExecutorsByKind, StepContext, StepState } from "../../lib/core/step.ts";
import type {
  ClusterExitStep,
  ResetDrainStep,
  ResetLeaveClusterStep,
  ResetStepDependencies,
  ClusterMembership,
} from "./model.ts";
import { removeEtcdMember } from "../../k0s/cluster/leave.ts";

const TOOL_TIMEOUT_MS = 120_000;
const DRAIN_TIMEOUT_MS = 120_000;

export function createLeaveClusterExecutors(ports: ResetStepDependencies): StepExecutorsByKind<ClusterExitStep> {
  // Each process tries the drain once, because nothing on the machine shows whether a best-effort drain has already
  // run.
  let isDrained = false;
  return {
    "reset:drain": {
      argv: ({ node }) => [k0sArgvForDisplay("kubectl", "drain", node)],
      check: async () => ok(isDrained ? "done" : "todo"),
      run: async (step, context) => {
        await drain(step, context, ports);
        isDrained = true;
        return ok(undefined);
      },
    },
    "reset:leave": {
      argv: (step) => [...deleteObjectCommands(step), ETCD_LEAVE_ARGS].map((args) => k0sArgvForDisplay(...args)),
      check: async (step, context) => hasLeft(step, context, ports),
      run: (step, context) => leave(step, context, ports),
    },
  };
}

const ETCD_LEAVE_ARGS = ["etcd", "leave"] as const;

/** Builds the commands that delete a controller's objects: its Node, if it has a kubelet, and its k0s EtcdMember. */
const deleteObjectCommands = ({ node, member }: ResetLeaveClusterStep): readonly (readonly string[])[] =>
  [...(node === undefined ? [] : [["node", node]]), ["etcdmembers.etcd.k0sproject.io", member]].map((object) => [
    "kubectl",
    "delete",
    ...object,
    "--ignore-not-found",
    "--wait=false",
  ]);

/** Drains the node and only warns on failure, because a reset must not be blocked by a pod that cannot be evicted. */
async function drain({ node }: ResetDrainStep, context: StepContext, ports: ResetStepDependencies): Promise<void> {
  const drained = await tryDrain(node, context, ports);
  if (!drained.ok) ports.warn(`${drained.error.message}; the reset will stop any pods that still run on this node`);
}

async function tryDrain(
  name: string,
  context: StepContext,
  ports: ResetStepDependencies,
): Promise<Result<void, AppError>> {
  const { host } = context;
  const nodes = await readClusterNodes(host);
  if (!nodes.ok) return nodes;
  const node = nodes.value.find((each) => each.name === name);
  if (node === undefined) return ok(undefined);
  if (!node.isCordoned) {
    const noted = await ports.noteCordoning();
    if (!noted.ok) return noted;
    const cordoned = await setNodeCordon(host, name, "a reset");
    if (!cordoned.ok) return cordoned;
  }
  return drainNode(context, name, DRAIN_TIMEOUT_MS);
}

/**
 * Checks whether the member has left etcd. If it was told to leave and etcd no longer responds, it is assumed to have
 * left.
 */
async function hasLeft(
  { member }: ResetLeaveClusterStep,
  { host }: StepContext,
  ports: ResetStepDependencies,
): Promise<Result<StepState, AppError>> {
  const members = await readEtcdMembers(host);
  if (members.ok) return ok(members.value.some(({ name }) => name === member) ? "todo" : "done");
  return ok(ports.hasStartedLeaving() ? "done" : "todo");
}

async function leave(
  step: ResetLeaveClusterStep,
  { host, report }: StepContext,
  ports: ResetStepDependencies,
): Promise<Result<void, AppError>> {
  // Delete the objects first, because this node's API server has no etcd once the member has left.
  for (const args of deleteObjectCommands(step)) {
    const result = await runK0sCommand(host, args, { timeoutMs: TOOL_TIMEOUT_MS });
    if (result.exitCode !== 0)
      ports.warn(
        `failed to ${args.slice(1, 4).join(" ")}: ${describeK0sFailure(result)}; delete the object from another controller`,
      );
  }
  const noted = await ports.noteLeaving();
  if (!noted.ok) return noted;
  report(`waiting for member ${step.member} to leave etcd`);
  const result = await removeEtcdMember(host);
  // etcd stops as soon as it has removed itself, sometimes before it has responded. If it stopped for another reason,
  // k0s restarts it, and the check after this step finds the member.
  if (result.exitCode === 0 || result.stderr.includes("etcdserver: server stopped")) return ok(undefined);
  return fail("leave", `k0s etcd leave: ${describeK0sFailure(result)}`);
}

/** Determines this node's membership in its cluster by querying k0s and the other etcd members. */
export async function readClusterMembership(
  host: Host,
  node: {
    readonly role?: Role;
    readonly storage?: "etcd" | "sqlite";
    readonly hostname: string;
    readonly peerAddress?: string;
    /** True if the node is recorded as in service, which means k0s was installed even if its unit is now gone. */
    readonly isInService: boolean;
  },
): Promise<Result<ClusterMembership, AppError>> {
  const { role, storage } = node;
  let isInstalled = node.isInService;
  for (const unit of K0S_UNITS) {
    const found = await host.files.stat(k0sUnitFilePath(unit));
    if (!found.ok) return found;
    isInstalled ||= found.value !== null;
  }
  if (!isInstalled || role === undefined) return ok({ kind: "none" });
  if (role === "worker") return ok({ kind: "worker" });
  if (role === "single" || storage === "sqlite") return ok({ kind: "last" });
  if (node.peerAddress !== undefined && (await isAddressAssignedHere(host, node.peerAddress)) === false) {
    const reason = `its etcd member cannot run without the address ${node.peerAddress}, which the node no longer has`;
    return ok({ kind: "silent", reason, hasLostAddress: true });
  }
  const members = await readEtcdMembers(host);
  if (!members.ok) return ok({ kind: "silent", reason: members.error.message });
  const self = findOwnEtcdMember(members.value, node);
  if (self === undefined) return ok({ kind: "gone" });
  const others = members.value.filter((member) => member !== self);
  if (others.length === 0) return ok({ kind: "last" });
  const peers = await Promise.all(
    others.map(async ({ name, url }) => ({ name, isReachable: await isEtcdPeerPortOpen(host, url) })),
  );
  return ok({ kind: "member", member: self.name, others: peers });
}
