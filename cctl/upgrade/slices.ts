/** Divides the missing byte ranges of an upload into requests. */
import type { Range } from "../../api/upgrade.ts";
import { MAX_UPLOAD_REQUEST_BYTES } from "../../api/wire.ts";

/** Ranges this close are merged, because sending the gap is faster than opening another connection. */
export const UPLOAD_MERGE_GAP_BYTES = 32 * 1024;

/** Returns sorted byte ranges that cover everything missing. Nearby ranges are merged and long ones are split. */
export function planUploadRanges(missing: readonly Range[]): readonly Range[] {
  const joined: { start: number; end: number }[] = [];
  for (const [start, length] of missing.toSorted(([a], [b]) => a - b)) {
    const last = joined.at(-1);
    if (last !== undefined && start - last.end <= UPLOAD_MERGE_GAP_BYTES) last.end = Math.max(last.end, start + length);
    else joined.push({ start, end: start + length });
  }
  const slices: Range[] = [];
  for (const { start, end } of joined) {
    for (let at = start; at < end; at += MAX_UPLOAD_REQUEST_BYTES)
      slices.push([at, Math.min(MAX_UPLOAD_REQUEST_BYTES, end - at)]);
  }
  return slices;
}
