/** What `cctl upgrade` and `cctl rollback` were asked for, and what becomes of each node. */
import type { StageBody, TrialBody, UpgradeAnswer, UpgradePlan } from "../../api/upgrade.ts";
import type { NodeAnswer } from "../../api/wire.ts";
import type { Client } from "../client/client.ts";

export const TRIAL_ROUTES = { apply: "/v1/upgrade/apply", rollback: "/v1/upgrade/rollback" } as const;

export interface Wish {
  readonly way: keyof typeof TRIAL_ROUTES;
  readonly addresses: readonly string[];
  /** Controllers that speak for the cluster, beside those that are upgraded. */
  readonly via: readonly string[];
  /** A file or a URL; absent where the release is in the other slot already. */
  readonly bundle?: string;
  readonly consent: Omit<StageBody, "url">;
  readonly trial: TrialBody;
  readonly isDryRun: boolean;
  readonly isStageOnly: boolean;
  readonly mayDrain: boolean;
  /** Nothing is asked of the cluster, which may be broken. */
  readonly isClusterIgnored: boolean;
}

export interface Named {
  readonly client: Client;
  readonly node: NodeAnswer;
  readonly status: UpgradeAnswer;
}

/** A node that has nothing against the release. */
export interface Checked extends Named {
  /** Absent where it runs the release already. */
  readonly plan?: UpgradePlan;
}

export type Planned = Required<Checked>;

/** `unknown`: it was not seen to the end, and goes on by itself. */
export type Outcome = "unchanged" | "untouched" | "staged" | "good" | "back" | "failed" | "unknown";
