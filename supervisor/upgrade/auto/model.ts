import type { InstalledRelease } from "../../../lib/bundle/model.ts";
import type { PostponedFor } from "../../../api/auto-upgrade.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { NodePaths } from "../../../lib/core/paths.ts";
import type { Host } from "../../../lib/core/ports.ts";
import type { Result } from "../../../lib/core/result.ts";
import type { Requester } from "../../../api/records.ts";
import type { NodeStateStore } from "../../../state/open.ts";
import type { UpgradeService } from "../model.ts";

export interface UpgradeTimerDependencies {
  readonly host: Host;
  readonly state: NodeStateStore;
  readonly paths: Pick<NodePaths, "stateDir">;
  readonly version: string;
  readonly signal: AbortSignal;
}

export interface AutoUpgradeDependencies extends UpgradeTimerDependencies {
  readonly running: InstalledRelease;
  readonly upgrades: Pick<UpgradeService, "status" | "stage" | "apply">;
}

/** Operations that the upgrade timer starts are attributed to the document, which configured the timer. */
export const UPGRADE_TIMER_REQUESTER: Requester = { kind: "document" };

export interface UpgradePostponementCause {
  readonly reason: PostponedFor;
  readonly error: AppError;
}

export const postponedUpgradeFailure = (
  reason: PostponedFor,
  error: AppError,
): Result<never, UpgradePostponementCause> => ({
  ok: false,
  error: { reason, error },
});
