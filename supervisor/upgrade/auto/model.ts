import type { Installed } from "../../../lib/bundle/model.ts";
import type { PostponedFor } from "../../../api/automatic.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { Paths } from "../../../lib/core/paths.ts";
import type { Host } from "../../../lib/core/ports.ts";
import type { Result } from "../../../lib/core/result.ts";
import type { Requester } from "../../../state/model.ts";
import type { State } from "../../../state/open.ts";
import type { UpgradeService } from "../model.ts";

export interface TimerPorts {
  readonly host: Host;
  readonly state: State;
  readonly paths: Pick<Paths, "stateDir">;
  readonly version: string;
  readonly signal: AbortSignal;
}

export interface Automatic extends TimerPorts {
  readonly running: Installed;
  readonly upgrades: Pick<UpgradeService, "status" | "stage" | "apply">;
}

/** Operations that the upgrade timer starts are attributed to the document, which configured the timer. */
export const TIMER: Requester = { kind: "document" };

export interface Obstacle {
  readonly reason: PostponedFor;
  readonly error: AppError;
}

export const postpone = (reason: PostponedFor, error: AppError): Result<never, Obstacle> => ({
  ok: false,
  error: { reason, error },
});
