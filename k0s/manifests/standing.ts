/** What is known of a stack that k0s has refused something of, from one look at the journal to the next. Pure. */
import type { Refusal } from "./refusals.ts";

export interface RefusedStack {
  readonly refusal: Refusal;
  /** In words; there once k0s has given up. */
  readonly message?: string;
  /** How often k0s was made to try again for these reasons, and when it was last; by the wall clock. */
  readonly tries: number;
  readonly triedMs?: number;
}

/** k0s waits less than half a minute between two of its tries. */
const QUIET_MS = 60_000;
const LONGEST_MS = 32 * 60_000;

const key = ({ reasons }: Refusal): string => [...reasons].toSorted().join("\n");

export function noteRefusal(before: RefusedStack | undefined, refusal: Refusal): RefusedStack {
  return before !== undefined && key(before.refusal) === key(refusal) ? { ...before, refusal } : { refusal, tries: 0 };
}

export type Next =
  /** k0s is at it, or has just been made to try again. */
  | "wait"
  /** Silence after a try is all that k0s says when it has succeeded. */
  | "ask"
  /** k0s has given up, and looks at nothing before a file is touched. */
  | "given-up";

/** `touchedMs`: when a file of the stack was written last, or k0s started. */
export function nextOf({ refusal, triedMs = 0 }: RefusedStack, touchedMs: number, nowMs: number): Next {
  const lastMs = Math.max(triedMs, touchedMs);
  if (refusal.isLast && lastMs <= refusal.atMs) return "given-up";
  return nowMs - Math.max(lastMs, refusal.atMs) < QUIET_MS ? "wait" : "ask";
}

/** Whatever else was in the way may be gone after a while: a webhook that had no pod yet, a namespace. */
export const isDue = ({ refusal, tries }: RefusedStack, nowMs: number): boolean =>
  nowMs - refusal.atMs >= Math.min(2 ** tries * QUIET_MS, LONGEST_MS);
