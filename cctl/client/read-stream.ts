/**
 * Reads logs, events or audit records to their end, or follows them indefinitely, across API restarts, reboots and
 * connections that die silently. Each line is delivered exactly once. This module prints nothing.
 */
import type { ErrorCode } from "../../lib/core/error-code.ts";
import type { StreamMark } from "../../api/wire.ts";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Clock } from "../../lib/core/ports.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import type { NodeClient } from "./client.ts";
import { stripNodeNameFromError } from "../store/pins.ts";

/** How long cctl waits for an unreachable node to come back. This covers a reboot with slow firmware checks. */
export const reconnectTimeoutMs = 900_000;
/** How long to wait for an unreachable node when not following. This covers an API restart, but not a reboot. */
const NON_FOLLOW_RECONNECT_TIMEOUT_MS = 10_000;
export const reconnectIntervalMs = 2_000;
/** A restarted API is back almost at once, so the first retries come sooner. */
const FIRST_RETRY_MS = 250;
/**
 * How long a stream may be silent before the node counts as unreachable. A node sends a heartbeat every 5 s, except
 * while it waits up to 20 s for its journal.
 */
export const streamIdleTimeoutMs = 30_000;

export interface LogStreamRequest {
  readonly path: "/v1/logs" | "/v1/events" | "/v1/audit";
  /** The route's query parameters, without `follow` and `heartbeat`. */
  readonly query: Readonly<Record<string, string>>;
  readonly isFollowing: boolean;
  /** Receives each NDJSON line as the node sent it. Heartbeats are not passed on. */
  readonly onLine: (line: string) => void;
  /** Called with an error when contact with the node is lost, and without one when contact is restored. */
  readonly onContact?: (lost?: AppError) => void;
}

interface ReaderContext {
  readonly client: Pick<NodeClient, "stream" | "label">;
  readonly clock: Pick<Clock, "sleep" | "monotonicMs">;
  /** The signal that the client was created with. Aborting it ends the read with the code `interrupted`. */
  readonly signal: AbortSignal;
}

/** Errors that retrying cannot fix. Other errors are retried, because a booting node refuses requests for a while. */
const PERMANENT_ERROR_CODES: readonly ErrorCode[] = [
  "not-authorised",
  "wrong-peer",
  "locked",
  "protocol",
  "invalid-query",
  "unknown-unit",
  "no-boot",
];

/**
 * Reads a log, event or audit stream, and reconnects where it left off. Fails at once if the first connection fails;
 * only a node that has responded is waited for.
 */
export async function readResumableStream(
  reader: ReaderContext,
  request: LogStreamRequest,
): Promise<Result<void, AppError>> {
  const { client, clock, signal } = reader;
  const progress: Progress = { isCaughtUp: false };
  let isLost = false;
  /** The time since which the stream has made no progress, whether or not the node responded. */
  let stalledSinceMs: number | undefined;
  const onActivity = (hasAdvanced: boolean): void => {
    if (isLost) request.onContact?.();
    isLost = false;
    if (hasAdvanced) stalledSinceMs = undefined;
  };
  for (let isFirst = true; ; isFirst = false) {
    const part = await readOneConnection(client, request, progress, onActivity);
    if (signal.aborted) return fail("interrupted", "interrupted");
    if (part.kind === "ended") {
      progress.isCaughtUp = true;
      if (!request.isFollowing) return ok(undefined);
      continue;
    }
    if (part.kind === "closed" && request.isFollowing) {
      await clock.sleep(reconnectIntervalMs, signal);
      continue;
    }
    const error =
      part.kind === "closed"
        ? appError("unreachable", `${client.label} closed the connection before the response was complete`)
        : part.error;
    if (isFirst && part.kind === "unanswered") return err(error);
    if (PERMANENT_ERROR_CODES.includes(error.code))
      return err(request.isFollowing ? error : incompleteOutputError(error.code, error));
    stalledSinceMs ??= clock.monotonicMs();
    const stalledMs = clock.monotonicMs() - stalledSinceMs;
    if (!request.isFollowing && stalledMs > NON_FOLLOW_RECONNECT_TIMEOUT_MS)
      return err(incompleteOutputError("unreachable", error));
    if (stalledMs > reconnectTimeoutMs) {
      const cause = stripNodeNameFromError(client.label, error);
      return fail("unreachable", `${client.label} has not responded for ${reconnectTimeoutMs / 60_000} min`, { cause });
    }
    if (!isLost) request.onContact?.(error);
    isLost = true;
    await clock.sleep(Math.min(reconnectIntervalMs, FIRST_RETRY_MS + stalledMs / 4), signal);
  }
}

const incompleteOutputError = (code: ErrorCode, cause: AppError): AppError =>
  appError(code, "the output is incomplete", { cause });

interface Progress {
  /** The stream position of the last line or heartbeat. */
  after?: string;
  /** True once all existing lines have been read. Only then is `follow` requested. */
  isCaughtUp: boolean;
}

type ConnectionOutcome =
  | { readonly kind: "ended" }
  /** The node closed the stream cleanly, as it does every hour for a followed log. */
  | { readonly kind: "closed" }
  | { readonly kind: "cut" | "unanswered"; readonly error: AppError };

async function readOneConnection(
  client: ReaderContext["client"],
  request: LogStreamRequest,
  progress: Progress,
  onActivity: (hasAdvanced: boolean) => void,
): Promise<ConnectionOutcome> {
  let last: StreamMark["mark"] | undefined;
  const onLine = (line: string): void => {
    const { mark, after, cursor, seq } = (parseJson(line) ?? {}) as Partial<
      StreamMark & { cursor: string; seq: number }
    >;
    const position = after ?? cursor ?? seq;
    if (position !== undefined) progress.after = String(position);
    onActivity(position !== undefined);
    if (mark === undefined) request.onLine(line);
    else last = mark;
  };
  const response = await client.stream(
    pathOf(request, buildResumeQuery(request, progress)),
    onLine,
    streamIdleTimeoutMs,
  );
  if (last === "end") return { kind: "ended" };
  if (!response.ok) return { kind: last === undefined ? "unanswered" : "cut", error: response.error };
  return { kind: "closed" };
}

/**
 * Builds the query for the next connection. `since` and `lines` only select the start; after that, the last position
 * replaces them.
 */
function buildResumeQuery({ query }: LogStreamRequest, { after, isCaughtUp }: Progress): LogStreamRequest["query"] {
  const { since: _since, lines: _lines, limit: _limit, ...filters } = query;
  return {
    ...(after === undefined ? query : { ...filters, after }),
    ...(isCaughtUp && { follow: "true" }),
    heartbeat: "true",
  };
}

const pathOf = (
  { path }: LogStreamRequest,
  query: LogStreamRequest["query"],
): `${LogStreamRequest["path"]}?${string}` => `${path}?${new URLSearchParams(query).toString()}`;
