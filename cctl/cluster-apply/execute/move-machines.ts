/** Executes the phases of `--move`, one machine at a time. Each can be repeated after an interruption. */
import { getMachineEndpoint } from "../../../config/cluster/model.ts";
import { usesCni } from "../../../k0s/pod-network.ts";
import { type AppError, fail, findRefusal, hasErrorCode } from "../../../lib/core/app-error.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import { pollUntil } from "../../../lib/wait/poll.ts";
import { DEFAULT_MOVE_TIME_LIMIT, moveNode, planNodeMove } from "../../actions/move-node.ts";
import { reconnectIntervalMs } from "../../client/read-stream.ts";
import { failuresToResult } from "../../engine/execute.ts";
import { forEachNode } from "../../engine/for-each-node.ts";
import type { Run } from "../../engine/run.ts";
import { inspectNode } from "../../engine/snapshot.ts";
import { MAX_CONCURRENT_NODES } from "../../nodes/many-nodes.ts";
import { sendConfirmWithProgress } from "../../shell/follow.ts";
import type { MachinePhase, MovePhase, MovingMachine, PlannedMachine } from "../model.ts";
import type { ApplySession } from "../session.ts";

/** The previous controller may have come back only a moment ago. */
const QUORUM_RETRY = { retryForMs: 2 * 60_000 };
/** A server may take this long to reboot. */
const REBOOT_TIMEOUT_MS = 15 * 60_000;

export async function executeMoves(
  { record, request: { movesAll } }: ApplySession,
  run: Run,
  { nodes }: MovePhase,
): Promise<Result<void, AppError>> {
  const moved = new Set<string>();
  const failures = await forEachNode(run, nodes, {
    quorumRetry: QUORUM_RETRY,
    async work(node) {
      const { kind, request, to = node.move.place.host } = node.move;
      run.report(node.label, kind === "second-address" ? "adding its new address" : `moving to ${to}`);
      // When the whole cluster moves, cctl already reaches each machine at its new address.
      if (request?.withCluster === undefined) moved.add(node.label);
      const result = await (kind === "unconfirmed" ? confirmMove(run, node) : moveMachine(run, node, moved));
      if (result.ok) run.changes.set(node, "move", movesAll && request === undefined ? "prepared" : `to ${to} done`);
      else if (hasErrorCode(result.error, "rolled-back")) run.changes.set(node, "move", "failed and was rolled back");
      // The next plan cannot see the new address if it finds the machine through its tunnel.
      const host = node.isThroughTunnel === true && node.machine.address === undefined ? node.move.to : undefined;
      return result.ok && host !== undefined ? record.save([[node.machine.name, { host }]]) : result;
    },
  });
  return failuresToResult(failures, (label) => `failed to move ${label}`);
}

/** A refusal may be that of the move itself, or that of its confirmation. */
async function isUntouched({ client }: MovingMachine, sinceEtag: string | undefined): Promise<boolean> {
  const node = await inspectNode(client);
  return node.ok && !(node.value.pending ?? node.value.running) && node.value.current?.etag === sinceEtag;
}

/** Reaching the machine at its new address is the proof that its move was waiting for. */
function confirmMove({ context }: Run, { client, pending }: MovingMachine): Promise<Result<unknown, AppError>> {
  const id = pending?.id ?? "";
  const confirm = () => client.post(`/v1/operations/${encodeURIComponent(id)}/confirm`, {});
  return sendConfirmWithProgress(context, client, id, confirm);
}

/** The clients of the machines in `moved` still have the old addresses. */
async function moveMachine(
  run: Run,
  node: MovingMachine,
  moved: ReadonlySet<string>,
): Promise<Result<unknown, AppError>> {
  const { client, move, moveText, pin } = node;
  const body = {
    document: moveText,
    confirmWithin: DEFAULT_MOVE_TIME_LIMIT,
    ...(move.request && { move: move.request }),
  };
  const plan = await planNodeMove(client, body);
  if (!plan.ok) return plan;
  const target = { address: getMachineEndpoint(pin) ?? move.place, pinned: client.pin };
  const controllers = run.controllers.flatMap((one) =>
    moved.has(one.label) || one.label === node.label ? [] : one.client,
  );
  run.changes.set(node, "move", "started; unless it was confirmed, it rolls back automatically");
  const place = node.isThroughTunnel === true ? target.address : move.place;
  const result = await moveNode(run.context, { target, place, body, plan: plan.value, controllers });
  if (!result.ok && findRefusal(result.error) && (await isUntouched(node, plan.value.etag)))
    run.changes.set(node, "move", undefined);
  return result;
}

export async function executeReboots(
  run: Run,
  { nodes }: MachinePhase<"reboot-moved">,
): Promise<Result<void, AppError>> {
  const failures = await forEachNode(run, nodes, {
    quorumRetry: QUORUM_RETRY,
    async work(node) {
      run.report(node.label, "rebooting");
      const started = await node.client.post("/v1/lifecycle/reboot", {});
      if (!started.ok) return started;
      run.changes.set(node, "reboot", "started");
      const { clock, io } = run.context;
      const polling = { intervalMs: reconnectIntervalMs, timeoutMs: REBOOT_TIMEOUT_MS, signal: io.signal };
      if (!(await pollUntil(clock, polling, () => isBackAfterReboot(node)))) {
        return io.signal.aborted
          ? fail("interrupted", "interrupted")
          : fail("timeout", "timed out waiting for it to come back", { hint: `cctl status ${node.client.name}` });
      }
      run.changes.set(node, "reboot", "done");
      return ok(undefined);
    },
  });
  return failuresToResult(failures, (label) => `failed to reboot ${label} after its move`);
}

export async function releaseAddresses(
  run: Run,
  { nodes }: MachinePhase<"release-address">,
): Promise<Result<void, AppError>> {
  const failures = await forEachNode(run, nodes, {
    batchSize: MAX_CONCURRENT_NODES,
    async work(node) {
      const released = await node.client.post("/v1/lifecycle/release-address", {});
      return run.changes.track(node, "old address", "released", released);
    },
  });
  return failuresToResult(failures, (label) => `failed to release the old address of ${label}`);
}

/** A node reports `moved` until its next boot. With a CNI of the operator's own, it may never have been Ready. */
async function isBackAfterReboot({ client, document }: PlannedMachine): Promise<boolean> {
  const config = await client.get("/v1/config/status");
  if (!config.ok || config.value.json.reasons.some(({ code }) => code === "moved")) return false;
  const status = await client.get("/v1/node");
  const kubernetes = status.ok ? status.value.json.kubernetes : undefined;
  return kubernetes?.active === true && (kubernetes.nodeReady === true || usesCni(document, "custom"));
}
