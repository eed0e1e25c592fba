import type { NodeAnswer, OperationAnswer } from "../../../api/wire.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { Result } from "../../../lib/core/result.ts";
import type { Operation } from "../../../api/records.ts";
import type { Site } from "../../sites/model.ts";

/**
 * The last known state of the operation most recently seen running on a node. The node may since have finished it or
 * become unreachable.
 */
export interface ObservedOperation {
  readonly operation: Operation;
  /** The operation's progress as text. */
  readonly doing: string;
  readonly atMs: number;
  /** The confirmation state as of `atMs`. */
  readonly confirmation?: OperationAnswer["confirmation"];
}

/** The result of polling a node, with the time of the poll by this machine's clocks. */
export interface NodePollResult {
  readonly status: Result<NodeAnswer, AppError>;
  readonly watched?: ObservedOperation | undefined;
  readonly atMs: number;
  readonly monotonicMs: number;
}

export interface CachedNodeStatus {
  readonly address: string;
  readonly name: string;
  /** The argument that selects the node in a suggested command. */
  readonly selector: string;
  readonly site?: Site | undefined;
  readonly pollCount: number;
  /** The latest poll result. Undefined before the first poll. */
  readonly lastPoll: NodePollResult | undefined;
  readonly ageMs: number;
  readonly isStale: boolean;
}

export const isFailedOrRolledBack = ({ phase }: Operation): boolean => phase === "failed" || phase === "rolled-back";
