/** Defines the request, the plan and the persisted record for adding storage to a node in service. */
import type { ApplyDependencies } from "../../../apply/service/model.ts";
import type { Document } from "../../../config/document.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { DiskInventory, OwnedStorage } from "../../../lib/core/disk.ts";
import type { Result } from "../../../lib/core/result.ts";
import type { StorageAdditionPlan } from "../../../provision/storage/add/plan.ts";
import type { AppliedConfigBaseline } from "../../../state/model.ts";
import type { Requester } from "../../../api/records.ts";

export interface DiskAddDependencies extends ApplyDependencies {
  readonly inventory: () => Promise<Result<DiskInventory, AppError>>;
  readonly emit: (line: string) => void;
}

export interface DiskAddRequest {
  /** The node's document with the new storage entries. It replaces /etc/corium/config.yaml. */
  readonly text: string;
  /** Set by `--wipe-own`. It allows erasing data that Corium created on the new disks if their entry says `wipe`. */
  readonly isOwnLost: boolean;
}

export interface PlannedDiskAddition {
  readonly kind: "planned";
  readonly request: DiskAddRequest;
  readonly baseline: AppliedConfigBaseline;
  /** The proposed document reduced to its new storage entries. */
  readonly added: Document;
  readonly plan: StorageAdditionPlan;
}

/**
 * The record of a running disk addition. It is stored in the `meta` table from before the first step until the
 * operation ends.
 */
export interface DiskAdditionRecord extends DiskAddRequest {
  /** The document that the node was running when the addition started. */
  readonly runningText: string;
  readonly requester: Requester;
  /** The new storage entries, each with its confirmed disks and the UUIDs from the latest plan. */
  readonly made: readonly OwnedStorage[];
  /** The entries whose disks may be overwritten. */
  readonly overwritten: readonly string[];
  /**
   * The UUIDs of the data that was on those disks at confirmation. Only that data may be erased, not anything written
   * since.
   */
  readonly shown: readonly string[];
  /** The reason the addition failed. Once this is set, the addition is only rolled back. */
  readonly failure?: string;
}
