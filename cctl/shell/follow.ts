/** Follows an operation until it finishes, across API restarts and node reboots. */
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { type Operation, isOperationFinished } from "../../api/records.ts";
import type { ApplyAnswer, ResumeAnswer } from "../../api/wire.ts";
import type { ApiResponse, NodeClient } from "../client/client.ts";
import type { CctlContext, DescribeWait } from "../cli/context.ts";
import { escapeControlChars } from "../output/printable.ts";
import { reconnectTimeoutMs, reconnectIntervalMs, streamIdleTimeoutMs } from "../client/read-stream.ts";
import { CLEAR_LINE } from "./heartbeat.ts";
import { type LostContact, lostContactError, reportLostContact } from "./lost-contact.ts";
import { parseJson } from "../../lib/core/json.ts";
import { choosePauseMs, pollUntil } from "../../lib/wait/poll.ts";

/** A node that responds slowly is polled less often, because each request takes CPU time from its work. */
export const MAX_NODE_POLL_INTERVAL_MS = 15_000;

/** Follows an operation until it finishes. Returns an error with the reason if it failed or was rolled back. */
export async function followOperation(
  context: CctlContext,
  client: NodeClient,
  id: string,
): Promise<Result<Operation, AppError>> {
  return followOperationUntilGone(context, client, id, {
    name: `operation ${id}`,
    hint: `cctl operations ${client.name} ${id} --follow`,
  });
}

/**
 * Follows an operation that may disappear before it finishes. Following stops early when the `gone` callback returns a
 * value.
 */
export async function followOperationUntilGone<Gone = never>(
  context: CctlContext,
  client: NodeClient,
  id: string,
  options: {
    /** The operation's name in messages. */
    readonly name: string;
    /** The hint that tells an interrupted user how to resume following. */
    readonly hint?: string;
    readonly gone?: (last: Operation | undefined, streamed: Result<unknown, AppError>) => Gone | undefined;
    /** Is called whenever the node fails to respond. */
    readonly onSilence?: (() => void) | undefined;
  },
): Promise<Result<Operation | Gone, AppError>> {
  const show = createProgressLine(context, client.name);
  let last: Operation | undefined;
  let sinceMs = context.clock.monotonicMs();
  let lostAtMs: number | undefined;
  const path = `/v1/operations/${encodeURIComponent(id)}?follow=true&heartbeat=true` as const;
  for (;;) {
    const onLine = (line: string): void => {
      last = parseOperation(line) ?? last;
      [lostAtMs, sinceMs] = [undefined, context.clock.monotonicMs()];
      show(formatOperationProgress(last));
    };
    const streamed = await client.stream(path, onLine, streamIdleTimeoutMs);
    if (last !== undefined && isOperationFinished(last.phase)) {
      show(undefined);
      return operationToResult(last);
    }
    const gone = options.gone?.(last, streamed);
    if (gone !== undefined) {
      show(undefined);
      return ok(gone);
    }
    if (!streamed.ok && streamed.error.code !== "unreachable" && !context.io.signal.aborted) {
      show(undefined);
      return streamed;
    }
    const nowMs = context.clock.monotonicMs();
    lostAtMs ??= nowMs;
    const lost = { client, kind: last?.kind, sinceMs };
    if (!streamed.ok && nowMs - lostAtMs > reconnectTimeoutMs) {
      show(undefined);
      return err(lostContactError(`lost the connection while following ${options.name}`, lost, streamed.error));
    }
    const isSilent = !streamed.ok;
    show(isSilent ? `waiting for ${client.label} to respond again` : formatOperationProgress(last));
    if (isSilent) options.onSilence?.();
    if (isSilent && !context.io.signal.aborted) reportLostContact(context, lost, reconnectTimeoutMs);
    await context.clock.sleep(reconnectIntervalMs, context.io.signal);
    if (context.io.signal.aborted) {
      show(undefined);
      const { hint } = options;
      return fail(
        "interrupted",
        `stopped watching; ${options.name} continues on the node`,
        hint === undefined ? {} : { hint },
      );
    }
  }
}

export type NodeApiWriteOutcome<Json = unknown> =
  | { readonly kind: "answer"; readonly answer: ApiResponse<Json> }
  /** The response was lost, so the outcome comes from the operation record. That operation has not failed. */
  | { readonly kind: "operation"; readonly operation: Operation };

/** Sends a write request that responds only on completion, and shows the running operation's progress meanwhile. */
export async function sendWriteWithProgress<Json>(
  context: CctlContext,
  client: NodeClient,
  {
    kind,
    write,
    follow = followOperation,
  }: {
    readonly kind: Operation["kind"];
    readonly write: () => Promise<Result<ApiResponse<Json>, AppError>>;
    /** Follows the operation until it has an outcome, if the response was lost. */
    readonly follow?: typeof followOperation;
  },
): Promise<Result<NodeApiWriteOutcome<Json>, AppError>> {
  const before = await listOperations(client);
  if (!before.ok) return before;
  const lost = { client, kind, sinceMs: context.clock.monotonicMs() };
  const answer = await showOperationDuring(context, client, kind, write);
  if (answer.ok) return ok({ kind: "answer", answer: answer.value });
  if (context.io.signal.aborted) return interruptedError(client, kind);
  if (answer.error.code !== "unreachable") return answer;
  const now = await listOperationsWithRetry(context, client, lost);
  if (context.io.signal.aborted) return interruptedError(client, kind);
  if (!now.ok) return err(lostContactError(`the result of the ${kind} operation is unknown`, lost, answer.error));
  const known = new Set(before.value.map(({ id }) => id));
  // If the request never arrived, any operation that started meanwhile belongs to another operator.
  const isOwn = ({ requester }: Operation): boolean =>
    requester.kind === "operator" && requester.fingerprint === client.own;
  const started = now.value.find(
    (operation) => operation.kind === kind && !known.has(operation.id) && isOwn(operation),
  );
  if (started === undefined) return answer;
  const followed = await follow(context, client, started.id);
  return followed.ok ? ok({ kind: "operation", operation: followed.value }) : followed;
}

/**
 * Confirms a pending operation and shows its progress until the API responds. Returns undefined if the response was
 * lost but the operation succeeded. A confirmation that did not arrive is sent again.
 */
export async function sendConfirmWithProgress(
  context: CctlContext,
  client: NodeClient,
  id: string,
  confirm: () => Promise<Result<ApiResponse<ResumeAnswer>, AppError>>,
): Promise<Result<ApplyAnswer | undefined, AppError>> {
  const untilMs = context.clock.monotonicMs() + reconnectTimeoutMs;
  for (let isRepeated = false; ; isRepeated = true) {
    const lost = { client, kind: "apply", sinceMs: context.clock.monotonicMs() } as const;
    const answer = await showOperationDuring(context, client, "apply", confirm);
    if (answer.ok) return ok("cancelled" in answer.value.json ? undefined : answer.value.json);
    // An earlier attempt may have arrived late.
    if (isRepeated && answer.error.code === "not-waiting") break;
    if (answer.error.code !== "unreachable") return answer;
    const listed = await listOperationsWithRetry(context, client, lost);
    if (!listed.ok && listed.error.code === "unreachable")
      return err(lostContactError("the result of the confirmation is unknown", lost, answer.error));
    if (listed.ok && !listed.value.some((each) => each.id === id && each.phase === "awaiting-confirmation")) break;
    if (context.io.signal.aborted) break;
    if (context.clock.monotonicMs() > untilMs) return answer;
    await context.clock.sleep(reconnectIntervalMs, context.io.signal);
  }
  const followed = await followOperation(context, client, id);
  return followed.ok ? ok(undefined) : followed;
}

export async function listOperations(client: NodeClient): Promise<Result<readonly Operation[], AppError>> {
  const answer = await client.get("/v1/operations");
  return answer.ok ? ok(answer.value.json.operations) : answer;
}

const SETUP_STATUS_INTERVAL_MS = 10_000;

/** Waits for a bootstrap operation that is not in `knownIds`. Returns its ID, or undefined on a timeout or an abort. */
export async function waitForNewBootstrap(
  context: CctlContext,
  client: NodeClient,
  knownIds: readonly string[],
  timeoutMs: number,
): Promise<string | undefined> {
  const { clock, io } = context;
  const isNew = ({ id, kind }: Operation): boolean => kind === "bootstrap" && !knownIds.includes(id);
  const findId = () => listOperations(client).then((listed) => (listed.ok ? listed.value.find(isNew)?.id : undefined));
  const polling = { intervalMs: reconnectIntervalMs, maxIntervalMs: MAX_NODE_POLL_INTERVAL_MS, signal: io.signal };
  const show = createProgressLine(context);
  let id: string | undefined;
  for (let untilMs = clock.monotonicMs() + timeoutMs; clock.monotonicMs() < untilMs;) {
    id = await pollUntil(clock, { ...polling, timeoutMs: SETUP_STATUS_INTERVAL_MS }, findId);
    if (id !== undefined || io.signal.aborted) break;
    // The node waits for its network and its disks before the operation starts, and that time does not count.
    const node = await client.get("/v1/node");
    const setup = node.ok ? node.value.json.setup : undefined;
    if (setup?.state !== "waiting") continue;
    show(setup.message);
    untilMs = clock.monotonicMs() + timeoutMs;
  }
  show(undefined);
  return id;
}

const interruptedError = (client: NodeClient, kind: Operation["kind"]): Result<never, AppError> =>
  fail("interrupted", `stopped watching; if ${client.label} has started the ${kind} operation, it continues`, {
    hint: `find it with \`cctl operations ${client.name}\`, then resume watching with \`cctl operations ${client.name} ID --follow\``,
  });

/** Lists a node's operations after a lost response, and retries because the node may be unreachable for a while. */
async function listOperationsWithRetry(
  context: CctlContext,
  client: NodeClient,
  lost: LostContact,
): Promise<Result<readonly Operation[], AppError>> {
  const untilMs = context.clock.monotonicMs() + reconnectTimeoutMs;
  const show = createProgressLine(context);
  for (;;) {
    reportLostContact(context, lost, reconnectTimeoutMs);
    const listed = await listOperations(client);
    const isLost = !listed.ok && listed.error.code === "unreachable";
    if (!isLost || context.io.signal.aborted || context.clock.monotonicMs() > untilMs) {
      show(undefined);
      return listed;
    }
    show(`the response was lost; waiting for ${client.label} to report the result`);
    await context.clock.sleep(reconnectIntervalMs, context.io.signal);
  }
}

/** Shows the running operation's progress during a request. Errors are ignored, because the request reports them. */
async function showOperationDuring<T>(
  context: CctlContext,
  client: NodeClient,
  kind: Operation["kind"],
  request: () => Promise<T>,
): Promise<T> {
  const { clock, waits } = context;
  const readProgress: DescribeWait = async () => {
    const listed = await listOperations(client);
    const running = listed.ok
      ? listed.value.find((one) => one.kind === kind && !isOperationFinished(one.phase))
      : undefined;
    return running && formatOperationProgress(running);
  };
  if (!isInteractive(context)) {
    const describe: DescribeWait = async () =>
      `${client.name}: ${(await readProgress()) ?? "waiting for its response"}`;
    waits?.add(describe);
    return request().finally(() => waits?.delete(describe));
  }
  const show = createProgressLine(context);
  const stop = new AbortController();
  const poll = async (): Promise<void> => {
    for (let tookMs = 0; ;) {
      await clock.sleep(choosePauseMs(tookMs, reconnectIntervalMs, MAX_NODE_POLL_INTERVAL_MS), stop.signal);
      const startedMs = clock.monotonicMs();
      const progress = stop.signal.aborted ? undefined : await readProgress();
      if (stop.signal.aborted) return;
      tookMs = clock.monotonicMs() - startedMs;
      if (progress !== undefined) show(progress);
    }
  };
  // The last poll is not awaited, because on a node that has gone it would delay the report of that.
  void poll();
  const response = await request();
  stop.abort();
  show(undefined);
  return response;
}

export function parseOperation(line: string): Operation | undefined {
  const value = parseJson(line);
  return typeof value === "object" && value !== null && "phase" in value ? (value as Operation) : undefined;
}

export function operationToResult(operation: Operation): Result<Operation, AppError> {
  if (operation.phase === "succeeded") return ok(operation);
  const outcome = operation.phase === "rolled-back" ? "failed and was rolled back" : operation.phase;
  const error = appError(
    operation.phase === "rolled-back" ? "rolled-back" : "operation",
    `${operation.kind} ${operation.id} ${outcome}: ${operation.failureReason ?? "no reason given"}`,
  );
  return { ok: false, error };
}

export function formatOperationProgress(operation: Operation | undefined): string {
  if (operation === undefined) return "waiting for the operation";
  const done = operation.steps.filter(({ state }) => state === "done" || state === "skipped").length;
  const running = operation.steps.find(({ state }) => state === "running");
  const count = operation.steps.length === 0 ? "" : ` ${done}/${operation.steps.length}`;
  const activity = operation.message ?? running?.title ?? operation.phase;
  return `${operation.kind}${count}: ${activity}`;
}

const isInteractive = (context: CctlContext): boolean => context.io.ask !== undefined && context.output === "text";

/**
 * Returns a function that says what the command waits for; undefined ends the wait. On a terminal it redraws one line.
 * Elsewhere the heartbeat prints the latest text, after the name of the `node`.
 */
export function createProgressLine(context: CctlContext, node?: string): (text: string | undefined) => void {
  const startedAtMs = context.clock.monotonicMs();
  let latest: string | undefined;
  const describe: DescribeWait = async () => (node === undefined ? latest : `${node}: ${latest}`);
  return (text) => {
    latest = text;
    if (text === undefined) context.waits?.delete(describe);
    else context.waits?.add(describe);
    if (!isInteractive(context)) return;
    const seconds = Math.round((context.clock.monotonicMs() - startedAtMs) / 1000);
    const line =
      text === undefined
        ? ""
        : escapeControlChars(`${seconds}s  ${text}`).slice(0, Math.max(20, context.io.columns - 1));
    context.io.err(`${CLEAR_LINE}${line}`);
  };
}
