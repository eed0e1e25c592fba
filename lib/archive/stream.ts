/**
 * Provides building blocks for byte streams. Except for `collectStream`, none of them keeps more than a few chunks in
 * memory.
 */
import type { Transform } from "node:stream";
import { type AppError, appError } from "../core/app-error.ts";
import { type ByteStream, StreamError } from "../core/byte-stream.ts";

export async function* streamFromChunks(...chunks: readonly Uint8Array[]): ByteStream {
  yield* chunks;
}

export async function collectStream(source: ByteStream): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of source) chunks.push(chunk);
  return Buffer.concat(chunks);
}

/** Reads a stream to its end, and returns its length. */
export async function drainStream(source: ByteStream): Promise<number> {
  let sizeBytes = 0;
  for await (const chunk of source) sizeBytes += chunk.length;
  return sizeBytes;
}

/** Calls `observe` with each chunk before passing the chunk on. */
export async function* tapStream(source: ByteStream, observe: (chunk: Uint8Array) => unknown): ByteStream {
  for await (const chunk of source) {
    observe(chunk);
    yield chunk;
  }
}

/** Fails with `error` as soon as the stream is longer than `maxBytes`. */
export function limitStreamSize(source: ByteStream, maxBytes: number, error: AppError): ByteStream {
  let sizeBytes = 0;
  return tapStream(source, ({ length }) => {
    if ((sizeBytes += length) > maxBytes) throw new StreamError(error);
  });
}

/**
 * Reads a stream in sizes that the caller chooses. Once the source has failed, every later call fails with the same
 * error.
 */
export class ByteReader {
  /** The number of bytes returned so far. */
  position = 0;
  readonly #source: AsyncIterator<Uint8Array>;
  #buffered: Uint8Array = new Uint8Array();
  #next: Promise<IteratorResult<Uint8Array>> | undefined;

  constructor(source: ByteStream) {
    this.#source = source[Symbol.asyncIterator]();
  }

  /** Returns up to `maxBytes` without copying them. The result is empty only at the end of the stream. */
  async take(maxBytes: number): Promise<Uint8Array> {
    await this.isAtEnd();
    const taken = this.#buffered.subarray(0, maxBytes);
    this.#buffered = this.#buffered.subarray(taken.length);
    this.position += taken.length;
    return taken;
  }

  /** Returns `sizeBytes` bytes, or fewer at the end of the stream. */
  async read(sizeBytes: number): Promise<Uint8Array> {
    const first = await this.take(sizeBytes);
    if (first.length === sizeBytes) return first;
    const parts = [first];
    for (let left = sizeBytes - first.length; left > 0 && !(await this.isAtEnd());) {
      const part = await this.take(left);
      parts.push(part);
      left -= part.length;
    }
    return Buffer.concat(parts);
  }

  /** Pushes back the last bytes that were read, so that the next read returns them again. */
  unread(bytes: Uint8Array): void {
    this.#buffered = Buffer.concat([bytes, this.#buffered]);
    this.position -= bytes.length;
  }

  async isAtEnd(): Promise<boolean> {
    while (this.#buffered.length === 0) {
      const next = await (this.#next ??= this.#source.next());
      if (next.done === true) return true;
      this.#next = undefined;
      this.#buffered = next.value;
    }
    return false;
  }

  async close(): Promise<void> {
    await this.#source.return?.();
  }
}

/** Regroups a stream into chunks of `sizeBytes`. The last one may be shorter. */
export async function* rechunkStream(source: ByteStream, sizeBytes: number): ByteStream {
  const reader = new ByteReader(source);
  try {
    while (!(await reader.isAtEnd())) yield await reader.read(sizeBytes);
  } finally {
    await reader.close();
  }
}

/**
 * Passes a stream through zlib and gives zlib's errors the code `zlib`. Unlike `pipeline`, this function has stopped
 * reading the source by the time the output ends or fails, so the caller can safely continue reading the data that
 * follows.
 */
export async function* pipeThroughZlib(source: ByteStream, zlib: Transform): ByteStream {
  let onWritten = (): void => undefined;
  // A destroyed stream never calls back for the write that was pending.
  zlib.on("close", () => onWritten());
  let failure: { readonly thrown: unknown } | undefined;
  const feed = async (): Promise<void> => {
    for await (const chunk of source) {
      if (zlib.destroyed) return;
      await new Promise<void>((resolve) => zlib.write(chunk, (onWritten = () => resolve())));
    }
    zlib.end();
  };
  const feeding = feed().catch((thrown: unknown) => {
    failure = { thrown };
    zlib.destroy();
  });
  try {
    yield* zlib as AsyncIterable<Uint8Array>;
  } catch (thrown) {
    failure ??= { thrown: new StreamError(appError("zlib", thrown instanceof Error ? thrown.message : "failed")) };
  } finally {
    zlib.destroy();
    await feeding;
  }
  if (failure !== undefined) throw failure.thrown;
}
