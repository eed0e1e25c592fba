import type { NodeAnswer, OperationAnswer } from "../../../api/wire.ts";
import type { AppError } from "../../../lib/core/app-error.ts";
import type { Result } from "../../../lib/core/result.ts";
import type { Operation } from "../../../state/model.ts";

/** The last operation that was seen under way, as it was seen last: the node may be silent by now, or through with it. */
export interface Watched {
  readonly operation: Operation;
  /** How far it is, in words. */
  readonly doing: string;
  readonly atMs: number;
  /** As it was at `atMs`. */
  readonly confirmation?: OperationAnswer["confirmation"];
}

/** What came of asking a node, and when by this machine's clocks. */
export interface Look {
  readonly status: Result<NodeAnswer, AppError>;
  readonly watched?: Watched | undefined;
  readonly atMs: number;
  readonly monotonicMs: number;
}

export interface Seen {
  readonly address: string;
  readonly name: string;
  readonly looks: number;
  /** The last one; undefined before the first. */
  readonly look: Look | undefined;
  readonly ageMs: number;
  readonly isStale: boolean;
}

export const hasFailed = ({ phase }: Operation): boolean => phase === "failed" || phase === "rolled-back";
