/**
 * Logs, events or audit, read to their end or followed for good: over restarts of the API, reboots, and connections
 * that die without a word. Each line is handed over once, and nothing is printed here.
 */
import type { StreamMark } from "../../api/wire.ts";
import { type AppError, appError, fail } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import type { Clock } from "../../lib/core/ports.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import type { Client } from "./client.ts";
import { saidOf } from "../store/pins.ts";

/** For how long a node that does not answer is waited for: a reboot with long firmware checks. */
export const lostForMs = 900_000;
/** The same where nothing is followed: a restart of its API, and no reboot. */
const CUT_FOR_MS = 10_000;
export const retryEveryMs = 2_000;
/** An API that restarts is back at once, so the first tries come sooner. */
const FIRST_RETRY_MS = 250;
/** A node sends a heartbeat every 5 s, but none while it waits for its journal, which has 20 s. */
export const silentForMs = 30_000;

export interface StreamOrder {
  readonly path: "/v1/logs" | "/v1/events" | "/v1/audit";
  /** As the route takes it, without `follow` and `heartbeat`. */
  readonly query: Readonly<Record<string, string>>;
  readonly isFollowing: boolean;
  /** One line of NDJSON as the node sent it; never a heartbeat. */
  readonly onLine: (line: string) => void;
  /** The node was lost, and is waited for; without an error: it is back. */
  readonly onContact?: (lost?: AppError) => void;
}

interface Reading {
  readonly client: Pick<Client, "stream" | "label">;
  readonly clock: Pick<Clock, "sleep" | "monotonicMs">;
  /** The one that the client was made with: it ends the reading, with the code `interrupted`. */
  readonly signal: AbortSignal;
}

/** What a node of the first release takes; it would pass over anything else in silence. */
const EARLIER_QUERY = ["unit", "lines", "since"];

/** What waiting does not mend. A node that boots refuses for other reasons for a while. */
const LASTING = ["not-authorised", "wrong-peer", "protocol", "invalid-query", "unknown-unit", "no-boot"];

/** A node that can't be reached at first is an error at once; one that has answered is waited for. */
export async function readStream(reading: Reading, order: StreamOrder): Promise<Result<void, AppError>> {
  const { client, clock, signal } = reading;
  const progress: Progress = { isCaughtUp: false };
  let isLost = false;
  /** Since then it has come no further, whether it has answered or not. */
  let stuckAtMs: number | undefined;
  const onHeard = (isFurther: boolean): void => {
    if (isLost) order.onContact?.();
    isLost = false;
    if (isFurther) stuckAtMs = undefined;
  };
  for (let isFirst = true; ; isFirst = false) {
    const part = await readPart(client, order, progress, onHeard);
    if (signal.aborted) return fail("interrupted", "interrupted");
    if (part.kind === "unmarked" && isFirst) return ofEarlierNode(client, order, part);
    if (part.kind === "unmarked") return fail("too-old", `${client.label} runs an earlier release now: ask it again`);
    if (part.kind === "ended") {
      progress.isCaughtUp = true;
      if (!order.isFollowing) return ok(undefined);
      continue;
    }
    if (part.kind === "closed" && order.isFollowing) {
      await clock.sleep(retryEveryMs, signal);
      continue;
    }
    const error =
      part.kind === "closed" ? appError("unreachable", `${client.label} ended its answer early`) : part.error;
    if (isFirst && part.kind === "unanswered") return err(error);
    if (LASTING.includes(error.code)) return err(order.isFollowing ? error : notWhole(error.code, error));
    stuckAtMs ??= clock.monotonicMs();
    const stuckMs = clock.monotonicMs() - stuckAtMs;
    if (!order.isFollowing && stuckMs > CUT_FOR_MS) return err(notWhole("unreachable", error));
    if (stuckMs > lostForMs) {
      const cause = saidOf(client.label, error);
      return fail("unreachable", `${client.label} has not answered for ${lostForMs / 60_000} min`, { cause });
    }
    if (!isLost) order.onContact?.(error);
    isLost = true;
    await clock.sleep(Math.min(retryEveryMs, FIRST_RETRY_MS + stuckMs / 4), signal);
  }
}

const notWhole = (code: string, cause: AppError): AppError => appError(code, "the output is not whole", { cause });

interface Progress {
  /** The place of the last line or heartbeat. */
  after?: string;
  /** What there was has been read. Only then is the node asked to follow: an earlier one is known by then. */
  isCaughtUp: boolean;
}

type Part =
  | { readonly kind: "ended" }
  /** In good order, as a log that is followed is each hour. */
  | { readonly kind: "closed" }
  | { readonly kind: "cut" | "unanswered"; readonly error: AppError }
  /** The answer of a node that knows no heartbeats; it is 10,000 lines at most. */
  | { readonly kind: "unmarked"; readonly lines: readonly string[] };

async function readPart(
  client: Reading["client"],
  order: StreamOrder,
  progress: Progress,
  onHeard: (isFurther: boolean) => void,
): Promise<Part> {
  const unmarked: string[] = [];
  let last: StreamMark["mark"] | undefined;
  const onLine = (line: string): void => {
    const { mark, after, cursor, seq } = (parseJson(line) ?? {}) as Partial<
      StreamMark & { cursor: string; seq: number }
    >;
    if (mark === undefined && last === undefined) return void unmarked.push(line);
    const place = after ?? cursor ?? seq;
    if (place !== undefined) progress.after = String(place);
    onHeard(place !== undefined);
    if (mark === undefined) order.onLine(line);
    else last = mark;
  };
  const answer = await client.stream(pathOf(order, resumed(order, progress)), onLine, silentForMs);
  if (last === "end") return { kind: "ended" };
  if (!answer.ok) return { kind: last === undefined ? "unanswered" : "cut", error: answer.error };
  return last === undefined ? { kind: "unmarked", lines: unmarked } : { kind: "closed" };
}

/** `since` and `lines` have said where it begins; from then on the place does. */
function resumed({ query }: StreamOrder, { after, isCaughtUp }: Progress): StreamOrder["query"] {
  const { since: _since, lines: _lines, limit: _limit, ...filters } = query;
  return {
    ...(after === undefined ? query : { ...filters, after }),
    ...(isCaughtUp && { follow: "true" }),
    heartbeat: "true",
  };
}

const pathOf = ({ path }: StreamOrder, query: StreamOrder["query"]): string =>
  `${path}?${new URLSearchParams(query).toString()}`;

/** Such a node is followed for as long as one connection lasts. */
async function ofEarlierNode(
  client: Reading["client"],
  order: StreamOrder,
  { lines }: { readonly lines: readonly string[] },
): Promise<Result<void, AppError>> {
  const unknown = Object.keys(order.query).find((name) => !EARLIER_QUERY.includes(name));
  if (unknown !== undefined) {
    return fail("too-old", `${client.label} runs an earlier release, which can't select lines by ${unknown}`, {
      hint: "ask without it, or upgrade the node",
    });
  }
  if (!order.isFollowing) return ok(lines.forEach((line) => order.onLine(line)));
  const answer = await client.stream(pathOf(order, { ...order.query, follow: "true" }), order.onLine);
  return answer.ok ? ok(undefined) : answer;
}
