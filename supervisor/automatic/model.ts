import type { Installed } from "../../bundle/model.ts";
import type { PostponedFor } from "../../contract/automatic.ts";
import type { AppError } from "../../kit/app-error.ts";
import type { Paths } from "../../kit/paths.ts";
import type { Host } from "../../kit/ports.ts";
import type { Result } from "../../kit/result.ts";
import type { Requester } from "../../state/model.ts";
import type { State } from "../../state/open.ts";
import type { UpgradeService } from "../upgrade/model.ts";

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

/** The timer's operations are the document's. */
export const TIMER: Requester = { kind: "document" };

export interface Obstacle {
  readonly reason: PostponedFor;
  readonly error: AppError;
}

export const postpone = (reason: PostponedFor, error: AppError): Result<never, Obstacle> => ({
  ok: false,
  error: { reason, error },
});
