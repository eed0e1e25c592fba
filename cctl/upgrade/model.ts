/** The options of `cctl upgrade` and `cctl rollback`, and the state and outcome of each node. */
import type { StageUpgradeBody, TrialBootBody, UpgradeAnswer, UpgradePlan } from "../../api/upgrade.ts";
import type { LiveNode } from "../engine/model.ts";
import type { ChangeRecord } from "../engine/record.ts";

export const TRIAL_BOOT_ROUTES = {
  apply: "/v1/upgrade/apply",
  rollback: "/v1/upgrade/rollback",
  kernelArgs: "/v1/upgrade/kernel-args",
} as const;

export interface UpgradeCommandOptions {
  readonly way: keyof typeof TRIAL_BOOT_ROUTES;
  readonly addresses: readonly string[];
  /** Additional controllers through which the cluster is reached. They are not upgraded themselves. */
  readonly via: readonly string[];
  /** The bundle's file path or URL. Absent if the release is already in the other slot. */
  readonly bundle?: string;
  readonly consent: Omit<StageUpgradeBody, "url">;
  readonly trial: TrialBootBody;
  readonly isDryRun: boolean;
  readonly isStageOnly: boolean;
  readonly mayDrain: boolean;
  /** How many workers may be drained and rebooting at the same time. */
  readonly parallel: number;
  /** True with `--ignore-cluster`: the cluster may be broken, so it is not contacted. */
  readonly isClusterIgnored: boolean;
}

export interface UpgradeNode extends LiveNode {
  /** The node's name in Kubernetes, which is its host name in lower case. */
  readonly name: string;
  readonly releases: UpgradeAnswer;
}

/** A node that has accepted the release in a dry run. */
export interface CheckedUpgradeNode extends UpgradeNode {
  /** Absent if the node already runs the release. */
  readonly plan?: UpgradePlan;
}

export type PlannedUpgradeNode = Required<CheckedUpgradeNode>;

/**
 * What happened to one node in an upgrade. `unknown` means that cctl did not see the end, and the node continues on its
 * own.
 */
export type NodeUpgradeOutcome = "unchanged" | "untouched" | "staged" | "good" | "back" | "failed" | "unknown";

/** The rollout's state so far. A node that is missing from `outcomes` is untouched. */
export interface RolloutProgress {
  nodes: readonly CheckedUpgradeNode[];
  readonly outcomes: Map<string, NodeUpgradeOutcome>;
  readonly changes: ChangeRecord;
  /** True if this command may hold the Lease or have cordoned a node. */
  hasHold: boolean;
}
