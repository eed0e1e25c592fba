/** The limits for commands that query many nodes: how many at a time, and how long each may take. */
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { CctlContext } from "../cli/context.ts";
import { createConcurrencyLimiter } from "../../lib/wait/concurrency.ts";
import { MAX_CONCURRENT_NODES } from "./concurrency-limit.ts";

export { MAX_CONCURRENT_NODES };

/** Runs `work` for every item, a bounded number at a time, and returns the results in the same order. */
export function mapConcurrently<T, R>(items: readonly T[], work: (item: T) => Promise<R>): Promise<R[]> {
  const limit = createConcurrencyLimiter(MAX_CONCURRENT_NODES);
  return Promise.all(items.map((item) => limit(() => work(item))));
}

/** The request timeouts are idle timeouts, so they alone never end a response that trickles in. */
const DEFAULT_NODE_DEADLINE_MS = 300_000;

export interface NodeDeadline {
  /** A node that takes longer than this counts as unreachable. The time starts when it is queried. */
  readonly withinMs?: number | undefined;
  /** A shorter limit for connecting, so that a machine that is off takes less time than a node that is slow to respond. */
  readonly connectWithinMs?: number | undefined;
}

/**
 * Runs the queries for one node, which counts as unreachable if they miss the deadline. The deadline ends with `query`,
 * so a client that it creates can still be used afterwards.
 */
export async function queryWithDeadline<T>(
  context: CctlContext,
  { label, withinMs = DEFAULT_NODE_DEADLINE_MS, connectWithinMs = Infinity }: NodeDeadline & { readonly label: string },
  query: (context: CctlContext) => Promise<Result<T, AppError>>,
): Promise<Result<T, AppError>> {
  const { io } = context;
  const deadline = new AbortController();
  const expire = (): void => deadline.abort();
  const timeout = AbortSignal.timeout(withinMs);
  timeout.addEventListener("abort", expire);
  const signal = AbortSignal.any([io.signal, deadline.signal]);
  const openConnection: CctlContext["openConnection"] = (options) =>
    context.openConnection({ ...options, timeoutMs: Math.min(options.timeoutMs, connectWithinMs) });
  const result = await query({ ...context, openConnection, io: { ...io, signal } }).finally(() =>
    timeout.removeEventListener("abort", expire),
  );
  const hasTimedOut =
    !result.ok && result.error.code === "interrupted" && deadline.signal.aborted && !io.signal.aborted;
  return hasTimedOut ? fail("unreachable", `${label} did not respond in time`) : result;
}
