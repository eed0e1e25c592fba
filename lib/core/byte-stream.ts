/** Types for streaming data that may be too large to hold in memory. */
import type { AppError } from "./app-error.ts";
import { err, type Result } from "./result.ts";

/**
 * A stream of byte chunks that can be read once, in order. An expected failure while reading is thrown as a
 * `StreamError`.
 */
export type ByteStream = AsyncIterable<Uint8Array>;

/** A stream whose length is known before it is read. */
export interface SizedStream {
  readonly sizeBytes: number;
  readonly chunks: ByteStream;
}

/** Data of known length and SHA-256 that can be read more than once. */
export interface RereadablePayload {
  readonly sizeBytes: number;
  readonly sha256: string;
  readonly read: () => ByteStream;
}

export interface ByteRange {
  readonly offset: number;
  readonly sizeBytes: number;
}

/** Carries an expected failure out of a stream. The function that consumes the stream turns it back into a `Result`. */
export class StreamError extends Error {
  readonly error: AppError;

  constructor(error: AppError) {
    super(error.message);
    this.error = error;
  }
}

/** For use in a stream: returns the result's value, or throws its error as a `StreamError`. */
export function unwrapOrThrowStreamError<T>(result: Result<T, AppError>): T {
  if (!result.ok) throw new StreamError(result.error);
  return result.value;
}

/** For `catch`: returns the failure that a `StreamError` carries, and throws anything else again. */
export function streamErrorToResult(thrown: unknown): { readonly ok: false; readonly error: AppError } {
  if (thrown instanceof StreamError) return err(thrown.error);
  throw thrown;
}
