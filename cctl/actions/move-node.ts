/**
 * Moves one node to another address. cctl finds the node at the new address by its fingerprint and confirms the change
 * there.
 */
import type { ApplyAnswer, ApplyBody } from "../../api/wire.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { type NodeApiEndpoint, formatNodeAddress } from "../../lib/core/node-address.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { type Operation, isOperationFinished } from "../../api/records.ts";
import type { CctlContext } from "../cli/context.ts";
import type { ResolvedNode } from "../store/pins.ts";
import { withUnsavedNode } from "../store/store.ts";
import { type ApiResponse, type NodeClient, createNodeClient } from "../client/client.ts";
import {
  createProgressLine,
  formatOperationProgress,
  listOperations,
  operationToResult,
  sendConfirmWithProgress,
} from "../shell/follow.ts";
import { reconnectIntervalMs, reconnectTimeoutMs } from "../client/read-stream.ts";
import { isOldAddress } from "./move-address.ts";
import { reportLostContact } from "../shell/lost-contact.ts";

/** A node that cctl does not reach at its new address within this time rolls back. */
export const DEFAULT_MOVE_TIME_LIMIT = "5m";

export interface NodeMove {
  readonly target: ResolvedNode;
  /** Where cctl reaches the node after the move. */
  readonly place: NodeApiEndpoint;
  /** The apply request, with `confirmWithin`. It has no `move` if only the node's links change. */
  readonly body: ApplyBody;
  /** The node's response to a dry run of `body`. */
  readonly plan: ApplyAnswer;
  /** The cluster's other controllers. One of them updates the etcd member of a controller while it starts. */
  readonly controllers: readonly NodeClient[];
}

/** Asks the node for the plan of a move, without changing anything. */
export async function planNodeMove(client: NodeClient, body: ApplyBody): Promise<Result<ApplyAnswer, AppError>> {
  const planned = await client.post("/v1/config?dryRun=true", body);
  return planned.ok ? ok(planned.value.json) : planned;
}

/** Moves the node and pins it at its new address. Returns the operation's ID and the node's local name. */
export async function moveNode(
  context: CctlContext,
  move: NodeMove,
): Promise<Result<{ readonly operation: string; readonly name: string | undefined }, AppError>> {
  const operation = await executeMove(context, move);
  if (!operation.ok) return operation;
  const name = await updatePinnedAddress(context, move.target, move.place, move.plan);
  return name.ok ? ok({ operation: operation.value, name: name.value }) : name;
}

/**
 * Pins the node at its new address under the same name. The old address is forgotten, because another machine may get
 * it soon.
 */
async function updatePinnedAddress(
  { store, clock }: CctlContext,
  { address, pinned }: ResolvedNode,
  place: NodeApiEndpoint,
  plan: ApplyAnswer,
): Promise<Result<string | undefined, AppError>> {
  if (pinned === undefined || formatNodeAddress(place) === pinned.address) return ok(pinned?.name);
  const name = await store.pin({ ...pinned, address: formatNodeAddress(place) }, clock);
  if (!name.ok || !isOldAddress(address, plan)) return name;
  const forgotten = await store.forget(pinned.address, clock);
  return forgotten.ok ? name : forgotten;
}

/** Creates a client for an address without saving it, because the store must not change until the move is confirmed. */
const clientAt = (
  context: CctlContext,
  target: ResolvedNode,
  signal = context.io.signal,
): Promise<Result<NodeClient, AppError>> =>
  createNodeClient(
    { ...context, io: { ...context.io, signal }, store: withUnsavedNode(context.store, target) },
    formatNodeAddress(target.address),
  );

/** Applies the move, confirms it at the new address and returns the operation's ID. */
async function executeMove(context: CctlContext, request: NodeMove): Promise<Result<string, AppError>> {
  const { target, place, body, plan } = request;
  const here = await clientAt(context, target);
  if (!here.ok) return here;
  // The request's connection dies silently with the old address, so cctl does not wait for its response.
  const abandon = new AbortController();
  const sender = await clientAt(context, target, AbortSignal.any([context.io.signal, abandon.signal]));
  if (!sender.ok) return sender;
  // The pin gives the client its label, and an error must name the address that was tried.
  const pinned = target.pinned && { ...target.pinned, address: formatNodeAddress(place) };
  const there = await clientAt(context, { ...target, address: place, ...(pinned && { pinned }) });
  if (!there.ok) return there;
  const before = await listOperations(here.value);
  if (!before.ok) return before;
  const isOwn = ({ id, kind, requester }: Operation): boolean =>
    kind === "apply" &&
    requester.kind === "operator" &&
    requester.fingerprint === here.value.own &&
    !before.value.some((known) => known.id === id);
  let answer: Result<ApiResponse, AppError> | undefined;
  const sent = sender.value
    .post("/v1/config", body, { "If-Match": plan.etag ?? "*" })
    .then((result) => void (answer = result));
  const member = createMemberUpdate(request);
  const id = await waitForMovePending(context, {
    here: here.value,
    there: there.value,
    isOwn,
    answer: () => answer,
    whileRunning: member.follow,
  });
  abandon.abort();
  await sent;
  if (!id.ok) return err({ ...id.error, details: [...(id.error.details ?? []), ...member.listProblems()] });
  const path = `/v1/operations/${encodeURIComponent(id.value)}/confirm` as const;
  const confirmed = await sendConfirmWithProgress(context, there.value, id.value, () => there.value.post(path, {}));
  if (confirmed.ok) return id;
  const hint = `if the node moved anyway: cctl trust ${formatNodeAddress(place)}`;
  return { ok: false, error: { hint, ...confirmed.error } };
}

/**
 * Has another controller keep the moving one's etcd member at the address that the node has, because a member that is far
 * behind cannot start without that. A failure does not end the move: any other member starts anyway and updates itself.
 */
function createMemberUpdate({ plan: { move }, controllers }: NodeMove): {
  readonly follow: MoveSearch["whileRunning"];
  readonly listProblems: () => readonly string[];
} {
  const { etcdMember: node, from, to = "", otherControllers: [other] = [] } = move ?? {};
  let listedAt: "old" | "new" = "old";
  const isUnaided = other !== undefined && controllers.length === 0;
  let problem = isUnaided
    ? `the local node list has no other controller of this cluster that responds; add one with: cctl trust ${other}`
    : "";
  let attempts = 0;
  return {
    async follow(foundAt) {
      const controller = controllers[attempts++ % controllers.length];
      if (foundAt === listedAt || node === undefined || from === undefined || controller === undefined) return;
      const request = foundAt === "new" ? { node, from, to } : { node, from: to, to: from };
      const updated = await controller.post("/v1/lifecycle/move-member", request);
      if (updated.ok) listedAt = foundAt;
      problem = updated.ok ? "" : updated.error.message;
    },
    listProblems: () => (problem === "" ? [] : [`failed to update the node's address in etcd: ${problem}`]),
  };
}

interface MoveSearch {
  readonly here: NodeClient;
  readonly there: NodeClient;
  readonly isOwn: (operation: Operation) => boolean;
  /** Returns the response to the apply request, once it has arrived. */
  readonly answer: () => Result<ApiResponse, AppError> | undefined;
  /** Runs at each poll that finds the move in progress. A node that rolls back is found at its old address again. */
  readonly whileRunning: (foundAt: "old" | "new") => Promise<void>;
}

/**
 * Polls until the node reports at its new address that the move awaits confirmation. The old address is polled only to
 * learn of a failure.
 */
async function waitForMovePending(context: CctlContext, search: MoveSearch): Promise<Result<string, AppError>> {
  const { here, there, isOwn } = search;
  const { clock, io } = context;
  const show = createProgressLine(context);
  const end = <T>(result: T): T => (show(undefined), result);
  let lastContactMs = clock.monotonicMs();
  for (;;) {
    const answer = search.answer();
    if (answer?.ok === false && answer.error.code !== "unreachable" && !io.signal.aborted) return end(answer);
    const atNew = await listOperations(there);
    const listed = atNew.ok ? atNew : await listOperations(here);
    const operation = listed.ok ? listed.value.find(isOwn) : undefined;
    if (listed.ok) lastContactMs = clock.monotonicMs();
    if (listed.ok && operation === undefined && answer !== undefined) {
      return end(answer.ok ? fail("protocol", "the node has not started the move") : answer);
    }
    if (operation !== undefined && isOperationFinished(operation.phase)) {
      const outcome = operationToResult(operation);
      if (outcome.ok)
        return end(
          fail("protocol", "another client has already confirmed the move", { hint: "cctl trust NEW-ADDRESS" }),
        );
      return end(atNew.ok ? outcome : { ok: false, error: { ...outcome.error, details: [atNew.error.message] } });
    }
    if (atNew.ok && operation?.phase === "awaiting-confirmation") return end(ok(operation.id));
    if (operation !== undefined) await search.whileRunning(atNew.ok ? "new" : "old");
    const hint = "unless the move is confirmed, the node rolls back automatically, at the latest on its next boot";
    if (!atNew.ok && clock.monotonicMs() - lastContactMs > reconnectTimeoutMs) {
      return end(
        fail("unreachable", "the node does not respond at its old or its new address", { cause: atNew.error, hint }),
      );
    }
    if (!listed.ok)
      reportLostContact(context, { client: here, kind: "apply", sinceMs: lastContactMs }, reconnectTimeoutMs);
    show(atNew.ok ? formatOperationProgress(operation) : `waiting for ${there.label} to respond`);
    await clock.sleep(reconnectIntervalMs, io.signal);
    if (io.signal.aborted) return end(fail("interrupted", "stopped watching the move", { hint }));
  }
}
