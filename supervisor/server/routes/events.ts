import type { StreamMark } from "../../../api/wire.ts";
import type { LogBatch } from "../../../lib/core/log-batch.ts";
import { type Result, ok } from "../../../lib/core/result.ts";
import type { AuditRecord, EventRecord } from "../../../api/records.ts";
import { HEARTBEAT_QUERY_PARAMETER, ndjsonResponse } from "../ndjson.ts";
import type { SuccessResponse } from "../response.ts";
import { isQueryFlagSet, invalidQueryError, readCountParameter } from "../paging.ts";
import type { Route, RouteContext } from "../route.ts";
import { parseSinceParameter } from "../since.ts";
import type { ErrorResponse } from "../problem.ts";

const POLL_MS = 500;
const PAGE_SIZE = 1_000;
const MAX_LIMIT = 10_000;

const QUERY: NonNullable<Route["query"]> = [
  {
    name: "since",
    type: "string",
    description: "return records since an age such as 15m, since a timestamp, or after a sequence number",
  },
  {
    name: "after",
    type: "integer",
    description: "return records after this sequence number; 0 starts at the first record",
  },
  {
    name: "limit",
    type: "integer",
    description: `maximum number of records, 1 to ${MAX_LIMIT}; without since or after, the newest are returned (default ${PAGE_SIZE})`,
  },
  { name: "follow", type: "boolean", description: "if true, keep streaming new records" },
  HEARTBEAT_QUERY_PARAMETER,
];

export const EVENT_ROUTES: readonly Route[] = [
  {
    id: "listEvents",
    method: "GET",
    path: "/v1/events",
    role: "readonly",
    summary: "List the node's events",
    query: QUERY,
    run: (context) => streamRecords(context, context.services.state.events),
  },
  {
    id: "listAudit",
    method: "GET",
    path: "/v1/audit",
    role: "admin",
    summary: "List the audit log: who requested what, and the outcome",
    query: QUERY,
    run: (context) => streamRecords(context, context.services.state.audit),
  },
];

interface RecordLog<T> {
  since(seq: number, limit?: number): readonly T[];
  last(limit?: number): readonly T[];
}

interface RecordQuery {
  /** The sequence number to start after. Undefined selects the newest records. */
  readonly after: number | undefined;
  readonly fromMs: number | undefined;
  readonly limit: number | undefined;
  readonly isFollowing: boolean;
}

const isSeq = (text: string | null): boolean => /^\d{1,15}$/.test(text ?? "");

function parseRecordQuery({ query, services }: RouteContext): Result<RecordQuery, ErrorResponse> {
  const [since, after] = [query.get("since"), query.get("after")];
  const fromMs = since === null ? undefined : parseSinceParameter(since, services.host.clock.nowMs());
  if (since !== null && !isSeq(since) && fromMs === undefined) {
    return invalidQueryError(
      "since must be a sequence number, an age such as 15m, or a timestamp such as 2026-05-01T10:00:00Z",
    );
  }
  if (after !== null && !isSeq(after)) return invalidQueryError("after must be the seq of the last record read, or 0");
  const limit = readCountParameter(query, "limit", MAX_LIMIT);
  if (!limit.ok) return limit;
  const seq = Math.max(Number(after), isSeq(since) ? Number(since) : 0);
  return ok({
    after: since === null && after === null ? undefined : seq,
    fromMs,
    limit: limit.value,
    isFollowing: isQueryFlagSet(query.get("follow")),
  });
}

function streamRecords<T extends EventRecord | AuditRecord>(
  context: RouteContext,
  log: RecordLog<T>,
): SuccessResponse<"lines", T | StreamMark> | ErrorResponse {
  const options = parseRecordQuery(context);
  if (!options.ok) return options.error;
  const { after, limit } = options.value;
  // Read the first page before sending the 200, so that an unreadable database gives a 503.
  const first = after === undefined ? log.last(limit ?? PAGE_SIZE) : log.since(after, PAGE_SIZE);
  return ndjsonResponse(context, readPages(context, log, options.value, first));
}

/** Filters by time row by row, because timestamps are out of order after the clock has been set back. */
async function* readPages<T extends EventRecord | AuditRecord>(
  { services, requestContext }: RouteContext,
  log: RecordLog<T>,
  { after, fromMs = 0, limit = Infinity, isFollowing }: RecordQuery,
  first: readonly T[],
): AsyncGenerator<LogBatch<T>> {
  let seq = after ?? 0;
  let remaining = after === undefined && isFollowing ? Infinity : limit;
  for (let page = first; ; page = log.since(seq, PAGE_SIZE)) {
    const found = page.filter(({ atMs }) => atMs >= fromMs).slice(0, remaining);
    remaining -= found.length;
    seq = (remaining === 0 ? found : page).at(-1)?.seq ?? seq;
    const isCaughtUp = after === undefined || page.length < PAGE_SIZE;
    yield { lines: found, after: String(seq), isLast: remaining === 0 || (isCaughtUp && !isFollowing) };
    await services.host.clock.sleep(page.length < PAGE_SIZE ? POLL_MS : 0, requestContext.signal());
    if (requestContext.signal().aborted) return;
  }
}
