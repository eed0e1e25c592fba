import type { AppError } from "../core/app-error.ts";
import { type ByteStream, StreamError } from "../core/byte-stream.ts";
import type { Result } from "../core/result.ts";

/** Makes a call when the first chunk is requested, and yields the body of its response. */
export async function* streamHttpResponseBody(
  call: (onStream: (body: ByteStream) => void) => Promise<Result<unknown, AppError>>,
): ByteStream {
  const body = Promise.withResolvers<ByteStream>();
  const ended = call(body.resolve);
  const first = await Promise.race([body.promise, ended]);
  try {
    if (Symbol.asyncIterator in first) yield* first;
  } catch (thrown) {
    // The caller may have reworded the failure.
    if (!(thrown instanceof StreamError)) throw thrown;
  }
  const result = await ended;
  if (!result.ok) throw new StreamError(result.error);
}
