/** Decompresses zstd for cctl, which also runs on Node 20, where node:zlib has no zstd. */
import { ByteReader } from "../archive/stream.ts";
import { appError } from "../core/app-error.ts";
import { type ByteStream, StreamError } from "../core/byte-stream.ts";

const INPUT_CHUNK_BYTES = 16 * 1024;

export async function* decompressZstdWithWasm(source: ByteStream): ByteStream {
  const { ZSTDDecoder } = await import("zstddec/stream");
  const decoder = new ZSTDDecoder();
  await decoder.init();
  const reader = new ByteReader(source);
  // The decoder takes its input synchronously, at most one chunk for each step, so the next chunk is read in advance.
  let nextInput: Uint8Array | undefined;
  function* takeInput(): Generator<Uint8Array> {
    while (nextInput !== undefined && nextInput.length > 0) {
      const input = nextInput;
      nextInput = undefined;
      yield input;
    }
  }
  const steps = decoder.decodeStreaming(takeInput());
  try {
    for (let emptySteps = 0; ;) {
      if (nextInput === undefined) [nextInput, emptySteps] = [await reader.take(INPUT_CHUNK_BYTES), 0];
      const output = takeStep(steps);
      if (output === undefined) return;
      if (output.length > 0) yield output;
      // The decoder does not report libzstd's errors; it retries forever. A step that works and has no output consumes
      // at least one byte, so more such steps than the chunk has bytes mean an error.
      else if ((emptySteps += 1) > INPUT_CHUNK_BYTES)
        throw zstdError("the zstd data is invalid, or needs a window larger than the limit of 128 MiB (--long=27)");
    }
  } finally {
    await reader.close();
  }
}

const zstdError = (message: string): StreamError => new StreamError(appError("zlib", message));

function takeStep(steps: Iterator<Uint8Array>): Uint8Array | undefined {
  try {
    const step = steps.next();
    return step.done === true ? undefined : step.value;
  } catch {
    throw zstdError("unexpected end of file");
  }
}
