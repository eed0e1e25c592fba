/** Storage that is added to a node in service: what is asked for, what it takes, and what is remembered of it. */
import type { ApplyDependencies } from "../../../apply/service/model.ts";
import type { Document } from "../../../config/document.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { Inventory, OwnedStorage } from "../../../lib/core/disk.ts";
import type { Result } from "../../../lib/core/result.ts";
import type { AdditionPlan } from "../../../provision/storage/add/plan.ts";
import type { Baseline, Requester } from "../../../state/model.ts";

export interface DiskAdding extends ApplyDependencies {
  readonly inventory: () => Promise<Result<Inventory, AppError>>;
  readonly say: (line: string) => void;
}

export interface AddRequest {
  /** The node's document with the new entries; becomes source 1. */
  readonly text: string;
  /** `--wipe-own`: what a Corium made on the new disks may be lost, where their entry says `wipe`. */
  readonly isOwnLost: boolean;
}

export interface PlannedAddition {
  readonly kind: "planned";
  readonly request: AddRequest;
  readonly baseline: Baseline;
  /** The proposal with its new entries alone. */
  readonly added: Document;
  readonly plan: AdditionPlan;
}

/** In `meta` from before the first step until the end of the operation. */
export interface Addition extends AddRequest {
  /** What the node ran when it began. */
  readonly runningText: string;
  readonly requester: Requester;
  /** Each entry with the disks that were agreed to, and with the UUIDs of the latest plan. */
  readonly made: readonly OwnedStorage[];
  /** The entries whose disks may be overwritten. */
  readonly overwritten: readonly string[];
  /** The UUIDs of what was on them: that may be lost, and nothing that has come there since. */
  readonly shown: readonly string[];
  /** Why it failed: from then on it is only taken back. */
  readonly failure?: string;
}
