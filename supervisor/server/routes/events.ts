import type { StreamMark } from "../../../api/wire.ts";
import type { Found } from "../../../lib/core/found.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import type { AuditRecord, EventRecord } from "../../../state/model.ts";
import { HEARTBEAT_QUERY, streamOf } from "../ndjson.ts";
import type { Answer } from "../outgoing.ts";
import { isTrue, invalidQuery, readCount } from "../paging.ts";
import type { Route, RouteContext } from "../route.ts";
import { parseSince } from "../since.ts";
import type { Problem } from "../problem.ts";

const POLL_MS = 500;
const PAGE = 1_000;
const MAX_LIMIT = 10_000;

const QUERY: NonNullable<Route["query"]> = [
  { name: "since", type: "string", description: "all from an age like 15m, a time, or after a sequence number" },
  { name: "after", type: "integer", description: "all after this sequence number; 0 is before the first" },
  {
    name: "limit",
    type: "integer",
    description: `at most 1 to ${MAX_LIMIT}; without since and after the newest, by default ${PAGE}`,
  },
  { name: "follow", type: "boolean", description: "true: go on as more comes" },
  HEARTBEAT_QUERY,
];

export const EVENT_ROUTES: readonly Route[] = [
  {
    id: "listEvents",
    method: "GET",
    path: "/v1/events",
    role: "readonly",
    summary: "what happened",
    query: QUERY,
    run: (context) => lines(context, context.services.state.events),
  },
  {
    id: "listAudit",
    method: "GET",
    path: "/v1/audit",
    role: "admin",
    summary: "who asked for what and what came of it",
    query: QUERY,
    run: (context) => lines(context, context.services.state.audit),
  },
];

interface Log<T> {
  since(seq: number, limit?: number): readonly T[];
  last(limit?: number): readonly T[];
}

interface Wanted {
  /** Undefined: the newest. */
  readonly after: number | undefined;
  readonly fromMs: number | undefined;
  readonly limit: number | undefined;
  readonly isFollowing: boolean;
}

const isSeq = (text: string | null): boolean => /^\d{1,15}$/.test(text ?? "");

function readWanted({ query, services }: RouteContext): Result<Wanted, Problem> {
  const [since, after] = [query.get("since"), query.get("after")];
  const fromMs = since === null ? undefined : parseSince(since, services.host.clock.nowMs());
  if (since !== null && !isSeq(since) && fromMs === undefined) {
    return invalidQuery("since is a sequence number, an age like 15m, or a time like 2026-05-01T10:00:00Z");
  }
  if (after !== null && !isSeq(after)) return invalidQuery("after is the seq of the last line that was read, or 0");
  const limit = readCount(query, "limit", MAX_LIMIT);
  if (!limit.ok) return limit;
  const seq = Math.max(Number(after), isSeq(since) ? Number(since) : 0);
  return ok({
    after: since === null && after === null ? undefined : seq,
    fromMs,
    limit: limit.value,
    isFollowing: isTrue(query.get("follow")),
  });
}

function lines<T extends EventRecord | AuditRecord>(
  context: RouteContext,
  log: Log<T>,
): Answer<"lines", T | StreamMark> | Problem {
  const wanted = readWanted(context);
  if (!wanted.ok) return wanted.error;
  const { after, limit } = wanted.value;
  // Before the 200, so that a database that can't be read is a 503.
  const first = after === undefined ? log.last(limit ?? PAGE) : log.since(after, PAGE);
  return streamOf(context, pages(context, log, wanted.value, first));
}

/** Times are compared row by row: a clock that was set back leaves them out of order. */
async function* pages<T extends EventRecord | AuditRecord>(
  { services, wire }: RouteContext,
  log: Log<T>,
  { after, fromMs = 0, limit = Infinity, isFollowing }: Wanted,
  first: readonly T[],
): AsyncGenerator<Found<T>> {
  let seq = after ?? 0;
  let left = after === undefined && isFollowing ? Infinity : limit;
  for (let page = first; ; page = log.since(seq, PAGE)) {
    const found = page.filter(({ atMs }) => atMs >= fromMs).slice(0, left);
    left -= found.length;
    seq = (left === 0 ? found : page).at(-1)?.seq ?? seq;
    const isAll = after === undefined || page.length < PAGE;
    yield { lines: found, after: String(seq), isLast: left === 0 || (isAll && !isFollowing) };
    await services.host.clock.sleep(page.length < PAGE ? POLL_MS : 0, wire.signal());
    if (wire.signal().aborted) return;
  }
}
