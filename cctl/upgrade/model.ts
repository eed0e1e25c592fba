/** What `cctl upgrade` and `cctl rollback` were asked for, and what becomes of each node. */
import type { StageBody, TrialBody, UpgradePlan } from "../../contract/upgrade.ts";
import type { NodeAnswer } from "../../contract/wire.ts";
import type { Client } from "../client.ts";

export interface Wish {
  /** The route that begins the trial. */
  readonly way: "apply" | "rollback";
  readonly addresses: readonly string[];
  /** A file or a URL; absent where the release is in the other slot already. */
  readonly bundle?: string;
  readonly consent: Omit<StageBody, "url">;
  readonly trial: TrialBody;
  readonly isDryRun: boolean;
  readonly isStageOnly: boolean;
}

export interface Named {
  /** As it was typed. */
  readonly address: string;
  readonly client: Client;
  readonly node: NodeAnswer;
}

/** A node that has nothing against the release. */
export interface Checked extends Named {
  /** Absent where it runs the release already. */
  readonly plan?: UpgradePlan;
}

export type Planned = Required<Checked>;

/** `unknown`: it was not seen to the end, and goes on by itself. */
export type Outcome = "unchanged" | "untouched" | "staged" | "good" | "back" | "failed" | "unknown";
