/** Executes the phases that take machines out of the cluster. Each can be repeated after an interruption. */
import { type AppError, fail, formatErrorOnOneLine, hasErrorCode } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { resetNode } from "../../actions/reset-node.ts";
import { copyVolumes, reportCopies } from "../../applications/copy.ts";
import { failuresToResult } from "../../engine/execute.ts";
import { forEachNode } from "../../engine/for-each-node.ts";
import { drainNodes, removeMember } from "../../engine/members.ts";
import type { Run } from "../../engine/run.ts";
import { makeSafetyCopies } from "../../erasure/copy.ts";
import { MAX_CONCURRENT_NODES } from "../../nodes/many-nodes.ts";
import { printWarnings } from "../../shell/print-warnings.ts";
import type { ClusterPlan, Departure, DeparturePhase } from "../model.ts";
import type { ApplySession } from "../session.ts";
import { saveDeparture } from "./save-machines.ts";

/** A reset stops the kubelet, and Kubernetes notices about a minute later. etcd may also be electing a leader. */
const REMOVAL_LIMIT_MINUTES = 5;

export async function drainMachines(run: Run, { nodes }: DeparturePhase<"drain">): Promise<Result<void, AppError>> {
  const failures = await drainNodes(run, nodes);
  // The record keeps the drain apart, because a machine that joins again gets a new general state.
  for (const node of failures.length === 0 ? nodes : []) {
    run.changes.set(node, "", undefined);
    run.changes.set(node, "drained", "");
  }
  const undo = `cctl uncordon ${run.controllers[0]?.client.name} --node ${failures[0]?.node.name}`;
  const hint = `run the same command again when the pods can move; to keep the machine instead: ${undo}`;
  return failuresToResult(failures, (label) => `failed to drain ${label}`, hint);
}

export async function makeLastCopies(
  { request }: ApplySession,
  run: Run,
  { nodes }: DeparturePhase<"last-copy">,
): Promise<Result<void, AppError>> {
  const volumes = nodes.flatMap(({ label, name: node, client, status, lastCopy }) => {
    if (client === undefined || status === undefined) throw new Error(`${label} cannot copy its volumes`);
    const machine = { label, client, status };
    return (lastCopy?.volumes ?? []).map((state) => ({ name: state.name, path: state.path, node, machine, state }));
  });
  const copied = volumes.length === 0 ? ok([]) : await copyVolumes(run, volumes);
  if (copied.ok) reportCopies(run, volumes, copied.value);
  else if (request.skipsBackup === true)
    printWarnings(run.context.io, [`going on without a last copy: ${formatErrorOnOneLine(copied.error)}`]);
  else
    return fail(copied.error.code, "the volumes were not copied, so no machine was reset", {
      cause: copied.error,
      hint: "fix the cause and run the same command again; to give up the changes since the last backup, pass --no-backup",
    });
  return makeSafetyCopies(run.context, { copies: nodes.flatMap(({ erasure }) => erasure?.copies ?? []) });
}

export async function resetMachines(
  { context: { store, clock } }: ApplySession,
  run: Run,
  { nodes }: DeparturePhase<"reset">,
): Promise<Result<void, AppError>> {
  const failures = await forEachNode(run, nodes, {
    async work(node) {
      const { client, reset } = node;
      if (client === undefined || reset === undefined) throw new Error(`${node.label} has no planned reset`);
      run.report(node.label, "resetting");
      const result = await resetNode(run.context, client, reset.body, {
        onAccepted: () => run.changes.set(node, "reset", "started"),
        onSilence: () =>
          run.report(
            node.label,
            "waiting for it to respond again; if it is off for good, press Ctrl-C and run the command again",
          ),
      });
      if (!result.ok) {
        if (hasErrorCode(result.error, "unreachable", "interrupted"))
          run.changes.set(node, "reset", "may have started");
        return result;
      }
      run.changes.set(node, "reset", "");
      // The machine comes back with another fingerprint, unless it has kept its claim.
      return result.value.keepsClaim ? result : store.forget(client.pin.address, clock);
    },
  });
  return failuresToResult(failures, (label) => `failed to reset ${label}`);
}

export async function removeMembers(
  session: ApplySession,
  run: Run,
  plan: ClusterPlan,
  { nodes }: DeparturePhase<"remove-members">,
): Promise<Result<void, AppError>> {
  const work = async (node: Departure): Promise<Result<unknown, AppError>> => {
    const released = await releaseName(session, node);
    if (!released.ok) return released;
    const removed = await removeMember(run, node, {
      retryForMs: REMOVAL_LIMIT_MINUTES * 60_000,
      waitsFor: ["alive"],
      onWait({ code }) {
        const awaited = code === "alive" ? "the cluster to see it as down" : "a controller that can remove it";
        run.report(node.label, `waiting up to ${REMOVAL_LIMIT_MINUTES} min for ${awaited}`);
      },
    });
    return removed.ok ? saveDeparture(session, plan, node) : removed;
  };
  // etcd changes one member at a time.
  const batchSize = nodes.some(({ member }) => member?.isController === true) ? 1 : MAX_CONCURRENT_NODES;
  const failures = await forEachNode(run, nodes, { batchSize, work });
  return failuresToResult(failures, (label) => `failed to remove ${label} from the cluster`);
}

/**
 * A dead machine stays in the local node list, so that it can be reset if it starts again. Its successor gets its name.
 * This comes before the removal, because a run that follows an interruption finds no trace of a removed member.
 */
async function releaseName(
  { context: { store, clock } }: ApplySession,
  { pin, flag, client }: Departure,
): Promise<Result<void, AppError>> {
  const hasSuccessor = flag === "replace" && client === undefined;
  return hasSuccessor && pin !== undefined ? store.rename(pin.address, undefined, clock) : ok(undefined);
}
