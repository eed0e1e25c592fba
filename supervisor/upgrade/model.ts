/** What may be asked of a node's upgrades: by the API, and by the timer of `upgrades.automatic`. */
import type { ApplyDependencies } from "../../apply/service/model.ts";
import type { BootFacts, Paths } from "../../lib/core/paths.ts";
import type { Piece } from "../../lib/bundle/pieces.ts";
import type { Range, StageBody, TrialBody, UpgradeAnswer, UpgradeBegun } from "../../api/upgrade.ts";
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { Requester } from "../../state/model.ts";
import type { BackupPorts } from "../backup/model.ts";

export interface NodePorts extends ApplyDependencies {
  readonly boot: BootFacts;
}

export interface UpgradePorts extends NodePorts {
  readonly paths: NodePorts["paths"] & Pick<Paths, "database">;
  /** The timer has none: it takes no other minor version of k0s. */
  readonly backups?: BackupPorts;
}

/** The time from its boot in which a release has to be as good as the one before. */
export const SETTLE_SECONDS = { least: 60, usual: 900, most: 86_400 } as const;

export interface Asking {
  readonly requester: Requester;
  readonly isDryRun: boolean;
}

/** `code` is `busy` when an operation is in the way. */
export type Refusal = AppError & { readonly operation?: string };

/** `ended`: this process is through with the operation. That of a trial goes on after the reboot. */
export type Started = Result<UpgradeBegun & { readonly ended: Promise<void> }, Refusal>;

export interface UpgradeService {
  readonly status: () => Promise<Result<UpgradeAnswer, AppError>>;
  /** Makes room for a bundle of these pieces, and fills in those that the node has. Returns the rest. */
  readonly offer: (pieces: readonly Piece[]) => Promise<Result<readonly Range[], Refusal>>;
  /** Bytes of the bundle that was offered. With `isStream`, of one that was not: in their order, from offset 0. */
  readonly receive: (offset: number, bytes: Uint8Array, isStream?: boolean) => Promise<Result<void, Refusal>>;
  /** Checks the bundle whole, then writes it to the slot that does not run. */
  readonly stage: (request: StageBody & Asking) => Promise<Started>;
  /** Boots the staged release once; it stays if it passes both gates. */
  readonly apply: (request: TrialBody & Asking) => Promise<Started>;
  /** The same with the previous release. */
  readonly rollback: (request: TrialBody & Asking) => Promise<Started>;
}
