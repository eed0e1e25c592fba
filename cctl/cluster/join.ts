/** Follows a new node into service, for `cctl cluster apply` and `cctl cluster replace`. */
import type { NodeAnswer } from "../../api/wire.ts";
import { K0S_READY_STEP_ID } from "../../k0s/model.ts";
import { type AppError, appError, fail, hasErrorCode } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { choosePauseMs, pollUntil } from "../../lib/wait/poll.ts";
import type { Operation } from "../../api/records.ts";
import type { CctlContext } from "../cli/context.ts";
import type { NodeClient } from "../client/client.ts";
import { MAX_NODE_POLL_INTERVAL_MS, parseOperation } from "../shell/follow.ts";
import { streamIdleTimeoutMs } from "../client/read-stream.ts";
import { explainStopAtConflicts } from "./first-boot-conflicts.ts";

/** A node fails once it has reported the same activity for this long. Encrypting or pulling images can be slow. */
const NO_PROGRESS_TIMEOUT_MS = 60 * 60_000;
export const POLL_INTERVAL_MS = 500;
/** A full status runs several programs, so a node that is starting k0s or waiting for its turn is asked only this often. */
const STATUS_INTERVAL_MS = 30_000;
/** Checking whether a node's turn has come sends no request. */
const TURN_POLL_MS = 50;
/** A first boot checks twice a second whether its uploads have arrived. */
const UPLOAD_NOTICE_MS = 500;

/** A join token that the node gets only once it is installed and its turn has come. */
export interface DeferredToken {
  readonly secretName: string;
  readonly obtain: () => Promise<Result<string, AppError>>;
  /** Returns the name of the node that must have joined first, or undefined if this node may join. */
  readonly findPredecessor: () => string | undefined;
  /** An attempt that began with the token of an earlier run does not read the new one, so it gets a second chance. */
  readonly mayHaveOldToken: boolean;
}

export interface FirstBootWatch {
  readonly intervalMs?: number;
  readonly signal?: AbortSignal;
  readonly report: (activity: string) => void;
  /** The machine's name in its cluster file, if the command has `--prefer`. */
  readonly machine?: string;
  readonly token?: DeferredToken | undefined;
  /** May be called, also repeatedly, once the node is a member of its cluster but is not in service yet. */
  readonly onJoined?: () => void;
  /** Called with each status of the installed node, to upload what its first boot may wait for. Returns true if it did. */
  readonly upload?: (client: NodeClient, status: NodeAnswer) => Promise<Result<boolean, AppError>>;
  /** Ends the watch before the node is in service. */
  readonly isFarEnough?: (status: NodeAnswer) => boolean;
  /** Returns a client for the node's new address, if the node has moved. */
  readonly relocate?: () => Promise<NodeClient | undefined>;
}

/** Follows a node that has its document until it is in service. Returns a client for the address that it has then. */
export async function followFirstBoot(
  context: CctlContext,
  first: NodeClient,
  {
    report,
    machine,
    token,
    onJoined,
    upload,
    relocate,
    isFarEnough,
    intervalMs = POLL_INTERVAL_MS,
    signal = context.io.signal,
  }: FirstBootWatch,
): Promise<Result<NodeClient, AppError>> {
  const { clock } = context;
  let client = first;
  let unsent = token;
  let canRetry = token?.mayHaveOldToken === true;
  let last = { activity: "", atMs: clock.monotonicMs() };
  const note = (activity: string): undefined => {
    if (activity !== last.activity) last = { activity, atMs: clock.monotonicMs() };
    report(activity);
    return undefined;
  };

  /** Streams the operation until the next status is due. Returns true if that operation put the node into service. */
  const followBriefly = async (id: string): Promise<boolean> => {
    const untilMs = clock.monotonicMs() + STATUS_INTERVAL_MS;
    const stop = new AbortController();
    let hasSucceeded = false;
    const onLine = (line: string): void => {
      const operation = parseOperation(line);
      if (operation?.message !== undefined) note(operation.message);
      if (token !== undefined && hasJoined(operation)) onJoined?.();
      hasSucceeded ||= operation?.phase === "succeeded";
      if (clock.monotonicMs() >= untilMs) stop.abort();
    };
    const path = `/v1/operations/${encodeURIComponent(id)}?follow=true&heartbeat=true` as const;
    await client.stream(path, onLine, streamIdleTimeoutMs, AbortSignal.any([signal, stop.signal]));
    return hasSucceeded;
  };

  const poll = async (): Promise<Result<NodeClient, AppError> | undefined> => {
    const requestedMs = clock.monotonicMs();
    const response = await client.get("/v1/node");
    if (!response.ok) {
      const moved = await relocate?.();
      if (moved === undefined && response.error.code === "wrong-peer") return err(RESTARTED_FROM_MEDIA_ERROR);
      client = moved ?? client;
      return note(response.error.code === "unreachable" ? NOT_RESPONDING : response.error.message);
    }
    const status = response.value.json;
    if (status.bootstrapped || isFarEnough?.(status) === true) return ok(client);
    const [isInstalled, hasFailed] = [status.setup?.isLive === false, status.setup?.state === "failed"];
    const uploaded = isInstalled ? await upload?.(client, status) : undefined;
    if (uploaded?.ok === false) return uploaded.error.code === "unreachable" ? note(NOT_RESPONDING) : uploaded;
    if (uploaded?.value === true) {
      // This status is older than the upload, and the node takes a moment to notice it.
      await clock.sleep(UPLOAD_NOTICE_MS, signal);
      return undefined;
    }
    if (hasFailed && canRetry && unsent === undefined) [unsent, canRetry] = [token, false];
    // A failure before the token has been sent may be due to the token's absence, and the token starts a new attempt.
    if (unsent === undefined || !isInstalled) {
      if (hasFailed) return err((machine && explainStopAtConflicts(status, machine)) || toSetupError(client, status));
      note(describeActivity(status));
      const { operation } = status;
      if (operation?.kind === "bootstrap") return (await followBriefly(operation.id)) ? ok(client) : undefined;
      const pauseMs = choosePauseMs(clock.monotonicMs() - requestedMs, intervalMs, MAX_NODE_POLL_INTERVAL_MS);
      if (pauseMs > intervalMs) await clock.sleep(pauseMs - intervalMs, signal);
      return undefined;
    }
    const { findPredecessor } = unsent;
    const predecessor = findPredecessor();
    if (predecessor !== undefined) {
      last = { activity: "", atMs: clock.monotonicMs() };
      note(`waiting for its turn to join, after ${predecessor}`);
      const polling = { intervalMs: TURN_POLL_MS, timeoutMs: STATUS_INTERVAL_MS, signal };
      if (!(await pollUntil(clock, polling, async () => findPredecessor() === undefined))) return undefined;
    }
    const created = await unsent.obtain();
    if (!created.ok) return created;
    const sent = await client.post("/v1/config", { secrets: { [unsent.secretName]: created.value } });
    if (!sent.ok) return hasErrorCode(sent.error, "unreachable", "busy") ? note(NOT_RESPONDING) : sent;
    unsent = undefined;
    return note("got its join token");
  };
  const hasStalled = (): boolean => clock.monotonicMs() - last.atMs > NO_PROGRESS_TIMEOUT_MS;
  const result = await pollUntil(clock, { intervalMs, signal }, poll, (end) => end !== undefined || hasStalled());
  if (result !== undefined) return result;
  return signal.aborted
    ? fail("interrupted", "stopped watching; the first boot continues on the node")
    : fail("timeout", `no progress for an hour: ${last.activity}`);
}

const hasJoined = (firstBoot: Operation | undefined): boolean =>
  firstBoot?.phase === "running" &&
  firstBoot.steps.some(({ id, state }) => id === K0S_READY_STEP_ID && state === "done");

const NOT_RESPONDING = "waiting for it to respond again";

const RESTARTED_FROM_MEDIA_ERROR = appError(
  "wrong-peer",
  "the machine now has another fingerprint: it restarted from the boot media, or another machine has its address",
);

function describeActivity({ operation, setup }: NodeAnswer): string {
  if (setup?.isLive === true && setup.state === "done") return "installed; rebooting from its disk";
  // An operation that a power loss interrupted keeps its last message while the node waits to resume it.
  if (setup?.details !== undefined) return `${setup.message}; \`cctl status\` has the details`;
  const activity = operation?.message ?? operation?.step ?? setup?.message ?? "starting";
  return setup?.isLive === true ? `installing: ${activity}` : activity;
}

function toSetupError({ name }: NodeClient, { setup }: NodeAnswer): AppError {
  const what = setup?.isLive === true ? "the installation" : "the first boot";
  return appError("operation", `${what} failed`, { details: setup?.error ?? [`see cctl events ${name}`] });
}
