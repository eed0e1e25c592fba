/**
 * Implements `cctl cluster move`, which changes a node's address. cctl finds the node at the new address by its
 * fingerprint and confirms the change there.
 */
import { API_PORT, type ApplyAnswer, type ApplyBody } from "../../api/wire.ts";
import { parseIp, isSameIpAddress } from "../../config/ip.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import { formatNodeAddress, type NodeApiEndpoint, parseNodeAddress } from "../../lib/core/node-address.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { isOperationFinished, type Operation } from "../../api/records.ts";
import { requireUserConfirmation } from "../client/confirmation-prompt.ts";
import { printJsonOrYaml } from "../client/print-response.ts";
import type { ParsedArguments } from "../../lib/core/arguments.ts";
import { type ApiResponse, type NodeClient, createNodeClient } from "../client/client.ts";
import { refuseIfChangePending } from "../client/confirm.ts";
import { type CctlCommand, type CctlContext, cctlExitCodes } from "../cli/context.ts";
import { readValidatedDocument } from "../cli/document-file.ts";
import {
  formatOperationProgress,
  operationToResult,
  listOperations,
  createProgressLine,
  sendConfirmWithProgress,
} from "../client/follow.ts";
import { escapeControlChars } from "../output/printable.ts";
import type { ResolvedNode } from "../store/pins.ts";
import { withUnsavedNode } from "../store/store.ts";
import { formatApplyPlan } from "../output/plan.ts";
import { reconnectTimeoutMs, reconnectIntervalMs } from "../client/read-stream.ts";

export const clusterMoveCommand: CctlCommand = {
  words: ["cluster", "move"],
  operands: "ADDR",
  summary: "Change the address of a running worker, single node or sole controller",
  example: "cctl cluster move node1 -f node.yaml --address 10.0.1.5",
  flags: [
    {
      name: "file",
      short: "f",
      value: "FILE",
      help: "Read the new network settings from this document (default: the node's)",
    },
    { name: "address", value: "IP", help: "Choose which of the node's IP addresses the cluster uses" },
    { name: "to", value: "ADDR", help: "Connect here after the move (default: the new IP, or as before)" },
    { name: "dry-run", help: "Show the plan without applying it" },
    {
      name: "confirm-within",
      value: "DURATION",
      help: "Roll back unless reached within this time (default: 5m, at most 1h)",
    },
  ],
  run: move,
};

async function move(
  context: CctlContext,
  { positionals: [node = ""], flags }: ParsedArguments,
): Promise<Result<number, AppError>> {
  const [address, to] = [flags.get("address"), flags.get("to")];
  if (address !== undefined && parseIp(address) === undefined) {
    return fail("usage", `invalid --address '${address}': expected an IP address without a prefix length`);
  }
  const named = to === undefined ? undefined : parseNodeAddress(to, API_PORT);
  if (named?.ok === false) return fail("usage", `--to: ${named.error}`);
  const target = await context.store.resolve(node);
  if (!target.ok) return target;
  const client = await createNodeClient(context, node);
  if (!client.ok) return client;
  const document = await loadDocumentText(context, client.value, flags.get("file"));
  if (!document.ok) return document;
  const confirmWithin = flags.get("confirm-within") ?? "5m";
  const body: ApplyBody = { document: document.value, move: address === undefined ? {} : { address }, confirmWithin };
  const planned = await client.value.post("/v1/config?dryRun=true", body);
  if (!planned.ok) return planned;
  const plan = planned.value.json;
  const place = named?.value ?? addressAfterMove(target.value.address, plan);
  const isChanged = plan.status !== "unchanged";
  const note = `the move is confirmed by connecting to ${formatNodeAddress(place)}; unless the node responds there within ${confirmWithin}, it rolls back`;
  const text = formatApplyPlan(
    { ...plan, consequences: [...plan.consequences, note] },
    client.value.label,
    context.paint,
  );
  const shouldExecute = isChanged && !flags.has("dry-run");
  if (context.output === "text") context.io.out(text);
  else if (!shouldExecute) printJsonOrYaml(context, plan);
  else if (!context.hasYesFlag) context.io.err(text);
  if (!shouldExecute) return ok(cctlExitCodes.done);
  const agreed = await requireUserConfirmation(context, `Move ${client.value.label} to ${plan.move?.to}`);
  if (!agreed.ok) return agreed;
  const moved = await executeMove(context, { target: target.value, place, here: client.value, body, plan });
  if (!moved.ok) return moved;
  const name = await updatePinnedAddress(context, target.value, place, plan);
  if (!name.ok) return name;
  const reached = `${name.value === undefined ? "the node" : name.value} is reachable at ${formatNodeAddress(place)}`;
  if (context.output === "text") context.io.out(`${escapeControlChars(`moved to ${plan.move?.to}; ${reached}`)}\n`);
  else printJsonOrYaml(context, { ...plan, status: "reconciled", operation: moved.value });
  return ok(cctlExitCodes.done);
}

async function loadDocumentText(
  context: CctlContext,
  client: NodeClient,
  file?: string,
): Promise<Result<string, AppError>> {
  const noPendingChange = await refuseIfChangePending(client);
  if (!noPendingChange.ok) return noPendingChange;
  if (file === undefined) {
    const config = await client.get("/v1/config");
    return config.ok ? ok(config.value.json.document) : config;
  }
  const read = await readValidatedDocument(context, file, "node in service");
  return read.ok ? ok(read.value.text) : read;
}

const isOldAddress = ({ host }: NodeApiEndpoint, { move }: ApplyAnswer): boolean =>
  move?.from !== undefined && parseIp(host) !== undefined && isSameIpAddress(host, move.from);

/**
 * Returns where the node is reached after the move. A DNS name, a forwarded port or another interface's address is
 * assumed to still work.
 */
const addressAfterMove = (before: NodeApiEndpoint, plan: ApplyAnswer): NodeApiEndpoint =>
  isOldAddress(before, plan) ? { ...before, host: plan.move?.to ?? before.host } : before;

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

interface MoveRequest {
  readonly target: ResolvedNode;
  readonly place: NodeApiEndpoint;
  readonly here: NodeClient;
  readonly body: ApplyBody;
  readonly plan: ApplyAnswer;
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
async function executeMove(context: CctlContext, request: MoveRequest): Promise<Result<string, AppError>> {
  const { target, place, here, body, plan } = request;
  // The request's connection dies silently with the old address, so cctl does not wait for its response.
  const abandon = new AbortController();
  const sender = await clientAt(context, target, AbortSignal.any([context.io.signal, abandon.signal]));
  if (!sender.ok) return sender;
  const there = await clientAt(context, { ...target, address: place });
  if (!there.ok) return there;
  const before = await listOperations(here);
  if (!before.ok) return before;
  const isOwn = ({ id, kind, requester }: Operation): boolean =>
    kind === "apply" &&
    requester.kind === "operator" &&
    requester.fingerprint === here.own &&
    !before.value.some((known) => known.id === id);
  let answer: Result<ApiResponse, AppError> | undefined;
  const sent = sender.value
    .post("/v1/config", body, { "If-Match": plan.etag ?? "*" })
    .then((result) => void (answer = result));
  const id = await waitForMovePending(context, { here, there: there.value, isOwn, answer: () => answer });
  abandon.abort();
  await sent;
  if (!id.ok) return id;
  const path = `/v1/operations/${encodeURIComponent(id.value)}/confirm` as const;
  const confirmed = await sendConfirmWithProgress(context, there.value, id.value, () => there.value.post(path, {}));
  if (confirmed.ok) return id;
  const hint = `if the node moved anyway: cctl trust ${formatNodeAddress(place)}`;
  return { ok: false, error: { hint, ...confirmed.error } };
}

interface MoveSearch {
  readonly here: NodeClient;
  readonly there: NodeClient;
  readonly isOwn: (operation: Operation) => boolean;
  /** Returns the response to the apply request, once it has arrived. */
  readonly answer: () => Result<ApiResponse, AppError> | undefined;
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
    const hint = "unless the move is confirmed, the node rolls back automatically, at the latest on its next boot";
    if (!atNew.ok && clock.monotonicMs() - lastContactMs > reconnectTimeoutMs) {
      return end(
        fail("unreachable", "the node does not respond at its old or its new address", { cause: atNew.error, hint }),
      );
    }
    show(atNew.ok ? formatOperationProgress(operation) : `waiting for ${there.label} to respond`);
    await clock.sleep(reconnectIntervalMs, io.signal);
    if (io.signal.aborted) return end(fail("interrupted", "stopped watching the move", { hint }));
  }
}
