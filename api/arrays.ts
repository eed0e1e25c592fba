/** API types for manually starting stopped RAID arrays and for adding storage. */
import type { Finding } from "../lib/core/finding.ts";

export interface StoppedArrayAnswer {
  readonly name: string;
  /**
   * Whether the array can be started. `at-risk`: it is degraded and was not shut down cleanly. `impossible`: too few
   * members are up to date.
   */
  readonly start: "safe" | "at-risk" | "impossible";
  /** Sentences that explain which member disks would be used, which would not, and what data may be lost. */
  readonly explanation: readonly string[];
  /** An opaque token. Send it with the start request to confirm that the array should start exactly as explained. */
  readonly confirmation: string;
}

/** The response of `GET /v1/arrays/stopped`: the RAID arrays that are not running. */
export interface StoppedArraysAnswer {
  readonly arrays: readonly StoppedArrayAnswer[];
}

export interface ArrayStartBody {
  readonly confirmation: string;
}

/** The response of `POST /v1/arrays/NAME/start`, which starts a stopped RAID array. */
export interface ArrayStartAnswer {
  readonly array: string;
  readonly message: string;
  /** Describes what the node does next, or what you still have to do. */
  readonly next: string;
  /** Lists anything that depends on the array and failed to start. The array itself is running. */
  readonly problems: readonly string[];
}

export interface AddStorageBody {
  readonly document: string;
  readonly wipeOwn?: boolean;
  readonly confirmation?: string;
}

/** The response of `POST /v1/disks/add`, which adds storage to a running node. */
export interface AddStorageAnswer {
  readonly status: "planned" | "adding";
  /** One sentence per disk, giving its serial number and what will happen to its current contents. */
  readonly disks: readonly string[];
  readonly steps: readonly { readonly id: string; readonly title: string }[];
  /** Describes which changes can be undone and which cannot. */
  readonly consequences: readonly string[];
  readonly warnings: readonly Finding[];
  /** An opaque token. Send it with the next request to execute exactly this plan. */
  readonly confirmation: string;
  readonly operation?: string;
}
