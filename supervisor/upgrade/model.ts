/** Defines the upgrade operations of a node, which the API and the `upgrades.automatic` timer both use. */
import type { ApplyDependencies } from "../../apply/service/model.ts";
import type { BootFacts, NodePaths } from "../../lib/core/paths.ts";
import type { ChunkDigest } from "../../lib/bundle/chunks.ts";
import type { Range, StageUpgradeBody, TrialBootBody, UpgradeAnswer, UpgradeBegun } from "../../api/upgrade.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { Requester } from "../../api/records.ts";
import type { BackupDependencies } from "../backup/model.ts";

export interface UpgradeNodeDependencies extends ApplyDependencies {
  readonly boot: BootFacts;
}

export interface UpgradeDependencies extends UpgradeNodeDependencies {
  readonly paths: UpgradeNodeDependencies["paths"] & Pick<NodePaths, "database">;
  /** Absent for the automatic upgrade timer, which never changes the k0s minor version and so needs no backup. */
  readonly backups?: BackupDependencies;
}

export interface OsUpgradeStartOptions {
  readonly requester: Requester;
  readonly isDryRun: boolean;
}

/** An error from an upgrade request. `code` is `busy` if another operation is running. */
export type UpgradeRefusal = AppError & { readonly operation?: string };

/**
 * `ended` resolves when this process has finished its part of the operation. A trial's operation continues after the
 * reboot.
 */
export type UpgradeStartResult = Result<UpgradeBegun & { readonly ended: Promise<void> }, UpgradeRefusal>;

export interface UpgradeService {
  readonly status: () => Promise<Result<UpgradeAnswer, AppError>>;
  /**
   * Prepares the inbox for a bundle with these chunks, fills in those that the node already has and returns the missing
   * ranges.
   */
  readonly offer: (pieces: readonly ChunkDigest[]) => Promise<Result<readonly Range[], UpgradeRefusal>>;
  /**
   * Writes bytes of the offered bundle. With `isStream`, the bundle was not offered first and its bytes must arrive in
   * order from offset 0.
   */
  readonly receive: (offset: number, bytes: Uint8Array, isStream?: boolean) => Promise<Result<void, UpgradeRefusal>>;
  /** Verifies the whole bundle and then writes it to the inactive slot. */
  readonly stage: (request: StageUpgradeBody & OsUpgradeStartOptions) => Promise<UpgradeStartResult>;
  /** Boots the staged release once. The release is kept if it passes both health gates. */
  readonly apply: (request: TrialBootBody & OsUpgradeStartOptions) => Promise<UpgradeStartResult>;
  /** Boots the previous release once. The release is kept if it passes both health gates. */
  readonly rollback: (request: TrialBootBody & OsUpgradeStartOptions) => Promise<UpgradeStartResult>;
  /** Boots the running release once with the document's kernel arguments. They are kept if both health gates pass. */
  readonly kernelArgs: (request: TrialBootBody & OsUpgradeStartOptions) => Promise<UpgradeStartResult>;
}
