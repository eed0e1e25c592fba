/** A response whose body is read from its source no faster than the client takes it. */
import type { SizedStream } from "../../lib/core/byte-stream.ts";
import type { Answer } from "./outgoing.ts";
import { fileHeaders, PIECE_BYTES } from "./problem.ts";

export function streamedFile({ sizeBytes, chunks }: SizedStream): Answer<"bytes", string> {
  const source = chunks[Symbol.asyncIterator]();
  const body = new ReadableStream<Uint8Array>({
    async pull(stream) {
      const next = await source.next();
      if (next.done === true) return stream.close();
      for (let at = 0; at === 0 || at < next.value.length; at += PIECE_BYTES) {
        stream.enqueue(next.value.subarray(at, at + PIECE_BYTES));
      }
    },
    cancel: async () => void (await source.return?.()),
  });
  return { status: 200, headers: fileHeaders(sizeBytes), body };
}
