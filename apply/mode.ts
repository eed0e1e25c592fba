/** An apply has exactly one mode, which says what it may change beyond the document's safe and guarded fields. */
import type { ApplyAnswer } from "../api/wire.ts";
import type { DiffOptions } from "../diff/classify.ts";
import type { FileEdit } from "./file-edit.ts";
import type { ClusterGrowth } from "./grow/plan.ts";
import type { AddressMove } from "./move/plan.ts";

/** The mode that a request asks for. See `move`, `grow` and `tunnel` in `ApplyBody`. */
export type ApplyMode =
  | { readonly kind: "plain" | "tunnel" }
  | {
      readonly kind: "move";
      readonly address?: string | undefined;
      readonly skipQuorumCheck?: boolean | undefined;
      readonly withCluster?: { readonly apiHost?: string | undefined } | undefined;
    }
  | { readonly kind: "grow"; readonly endpoint?: string | undefined };

/** What a mode adds to a plan. `node` has the addresses with which k0s restarts. A mode with nothing to do is plain. */
export type PreparedMode = {
  readonly changes?: Pick<DiffOptions, "addressChange" | "growthChanges" | "clusterMoveChanges" | "tunnels">;
  readonly edits?: readonly FileEdit[];
  readonly consequences?: readonly string[];
  readonly answer?: Pick<ApplyAnswer, "move" | "apiHost" | "grow" | "tunnels">;
} & (
  | { readonly kind: "plain" | "tunnel"; readonly node?: undefined }
  | { readonly kind: "move"; readonly node: AddressMove }
  | { readonly kind: "grow"; readonly node: ClusterGrowth }
);

export const PLAIN_MODE: PreparedMode = { kind: "plain" };
