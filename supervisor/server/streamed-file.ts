/** A response whose body is read from its source no faster than the client takes it. */
import type { SizedStream } from "../../lib/core/byte-stream.ts";
import type { SuccessResponse } from "./response.ts";
import { fileResponseHeaders, RESPONSE_CHUNK_BYTES } from "./problem.ts";

export function streamedFileResponse({ sizeBytes, chunks }: SizedStream): SuccessResponse<"bytes", string> {
  const source = chunks[Symbol.asyncIterator]();
  const body = new ReadableStream<Uint8Array>({
    async pull(stream) {
      const next = await source.next();
      if (next.done === true) return stream.close();
      for (let at = 0; at === 0 || at < next.value.length; at += RESPONSE_CHUNK_BYTES) {
        stream.enqueue(next.value.subarray(at, at + RESPONSE_CHUNK_BYTES));
      }
    },
    cancel: async () => void (await source.return?.()),
  });
  return { status: 200, headers: fileResponseHeaders(sizeBytes), body };
}
