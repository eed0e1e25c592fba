/** What is sent in which request. */
import type { Range } from "../../api/upgrade.ts";

/** Each request is a TLS connection of its own, and what is lost with one is sent again. */
export const SLICE_BYTES = 4 * 1024 * 1024;
/** So much is sent sooner than a connection is made. */
export const GAP_BYTES = 32 * 1024;

/** Stretches that cover all that is missing, in order: close neighbours are joined, long ones cut. */
export function slicesOf(missing: readonly Range[]): readonly Range[] {
  const joined: { start: number; end: number }[] = [];
  for (const [start, length] of missing.toSorted(([a], [b]) => a - b)) {
    const last = joined.at(-1);
    if (last !== undefined && start - last.end <= GAP_BYTES) last.end = Math.max(last.end, start + length);
    else joined.push({ start, end: start + length });
  }
  const slices: Range[] = [];
  for (const { start, end } of joined) {
    for (let at = start; at < end; at += SLICE_BYTES) slices.push([at, Math.min(SLICE_BYTES, end - at)]);
  }
  return slices;
}
