import type { Answer } from "./reply.ts";

/** Newline-delimited JSON, one line per value; pulled as fast as the client reads. */
export function ndjson<T>(lines: AsyncGenerator<T>): Answer<"lines", T> {
  const encoder = new TextEncoder();
  const stream = new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        const next = await lines.next();
        if (next.done === true) controller.close();
        else controller.enqueue(encoder.encode(`${JSON.stringify(next.value)}\n`));
      },
      async cancel() {
        await lines.return(undefined);
      },
    },
    { highWaterMark: 0 },
  );
  const headers = { "content-type": "application/x-ndjson", "cache-control": "no-store" };
  return { response: new Response(stream, { headers }) };
}

export async function* fromArray<T>(values: readonly T[]): AsyncGenerator<T> {
  yield* values;
}
