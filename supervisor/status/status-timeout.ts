import { withTimeoutFallback } from "../node/deadline.ts";

const PART_TIMEOUT_MS = 8_000;

/**
 * Awaits one part of the status, and returns `fallback` if it fails or times out. A missing part is omitted, never
 * guessed.
 */
export const awaitStatusPart = <T>(work: Promise<T>, fallback: T): Promise<T> =>
  withTimeoutFallback(work, PART_TIMEOUT_MS, fallback).catch(() => fallback);
