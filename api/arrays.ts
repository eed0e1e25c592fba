/** API types for manually starting stopped RAID arrays and for adding storage. */
import type { Finding } from "../lib/core/finding.ts";

export interface StoppedArrayAnswer {
  readonly name: string;
  /** `at-risk`: degraded and not shut down cleanly. `impossible`: too few members are up to date. */
  readonly start: "safe" | "at-risk" | "impossible";
  /** Which members are used and which are not, and what may be lost; a sentence each. */
  readonly explanation: readonly string[];
  /** Opaque; sent back to start the array as it was explained. */
  readonly confirmation: string;
}

/** `GET /v1/arrays/stopped`. */
export interface StoppedArraysAnswer {
  readonly arrays: readonly StoppedArrayAnswer[];
}

/** `POST /v1/arrays/NAME/start`. */
export interface ArrayStartAnswer {
  readonly array: string;
  readonly message: string;
  /** What happens now, or is left to do. */
  readonly next: string;
  /** The array runs all the same: what did not start after it. */
  readonly problems: readonly string[];
}

/** `POST /v1/disks/add`. */
export interface AddStorageAnswer {
  readonly status: "planned" | "adding";
  /** Each disk with its serial, and what becomes of what is on it; a sentence each. */
  readonly disks: readonly string[];
  readonly steps: readonly { readonly id: string; readonly title: string }[];
  /** What can be undone and what can't. */
  readonly consequences: readonly string[];
  readonly warnings: readonly Finding[];
  /** Opaque; sent back to carry out this very plan. */
  readonly confirmation: string;
  readonly operation?: string;
}
