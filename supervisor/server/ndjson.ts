import type { StreamMark } from "../../api/wire.ts";
import type { LogBatch } from "../../lib/core/log-batch.ts";
import type { SuccessResponse } from "./response.ts";
import { isQueryFlagSet } from "./paging.ts";
import type { QueryParameter, RouteContext } from "./route.ts";

/** Encodes values as newline-delimited JSON, no faster than the client reads them. */
function ndjson(batches: AsyncGenerator<readonly unknown[]>): ReadableStream<Uint8Array> {
  const encoder = new TextEncoder();
  return new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        const next = await batches.next();
        if (next.done === true) controller.close();
        else controller.enqueue(encoder.encode(next.value.map((value) => `${JSON.stringify(value)}\n`).join("")));
      },
      async cancel() {
        await batches.return(undefined);
      },
    },
    { highWaterMark: 0 },
  );
}

const HEARTBEAT_MS = 5_000;
/** Lines are encoded in small batches, so that a long result is never held as one string. */
const LINES_PER_CHUNK = 100;

export const HEARTBEAT_QUERY_PARAMETER: QueryParameter = {
  name: "heartbeat",
  type: "boolean",
  description: 'true: also lines with "mark", one at once, one every 5 s and one at the end',
};

/** Streams the results of repeated polls. The stream ends when the client disconnects or is no longer authorized. */
export function ndjsonResponse<T>(
  context: RouteContext,
  polls: AsyncIterable<LogBatch<T>>,
): SuccessResponse<"lines", T | StreamMark> {
  const { clock } = context.services.host;
  const hasMarks = isQueryFlagSet(context.query.get("heartbeat"));
  const markLine = (mark: StreamMark["mark"], after?: string): StreamMark[] => [
    { mark, ...(after !== undefined && { after }) },
  ];
  async function* batches(): AsyncGenerator<readonly unknown[]> {
    if (hasMarks) yield markLine("heartbeat");
    let markedAtMs = clock.monotonicMs();
    for await (const { lines, after, isLast } of polls) {
      if (context.requestContext.signal().aborted || !context.isStillAllowed()) return;
      for (let at = 0; at < lines.length; at += LINES_PER_CHUNK) yield lines.slice(at, at + LINES_PER_CHUNK);
      if (hasMarks && (isLast === true || clock.monotonicMs() - markedAtMs >= HEARTBEAT_MS)) {
        markedAtMs = clock.monotonicMs();
        yield markLine(isLast === true ? "end" : "heartbeat", after);
      }
      if (isLast === true) return;
    }
  }
  const headers = { "content-type": "application/x-ndjson", "cache-control": "no-store" };
  return { status: 200, headers, body: ndjson(batches()) };
}
