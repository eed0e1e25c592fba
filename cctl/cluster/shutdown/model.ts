/** The types of `cctl cluster shutdown`. */
import type { LiveNode, Phase } from "../../engine/model.ts";
import type { Run } from "../../engine/run.ts";

/** A machine of the cluster file, as the command found it. */
export type SurveyedMachine = { readonly name: string; readonly label: string } & (
  | ({ readonly state: "running"; readonly address: string } & LiveNode)
  | { readonly state: "unreachable"; readonly address: string; readonly reason: string }
  | { readonly state: "not-enrolled"; readonly address?: undefined }
);

export type RunningMachine = Extract<SurveyedMachine, { readonly state: "running" }>;

interface MachinesPhase<Kind extends string> extends Phase {
  readonly kind: Kind;
  readonly nodes: readonly RunningMachine[];
}

/** The machines of a `power-off` phase shut down together, after those of the previous one have stopped responding. */
export type ShutdownPhase = MachinesPhase<"release-volumes"> | MachinesPhase<"power-off">;

export interface ShutdownPlan {
  readonly phases: readonly ShutdownPhase[];
  readonly warnings: readonly string[];
}

/** The values of `outcome` in the JSON output. docs/reference/cctl-conventions.md explains them. */
export type ShutdownOutcome = "stopped" | "requested" | "failed" | "untouched" | "unreachable" | "not-enrolled";

export interface ShutdownRun extends Run {
  /** Prints a warning and adds it to `warnings`. */
  readonly warn: (warning: string) => void;
  readonly warnings: readonly string[];
  /** The outcomes by machine name. A running machine that is missing here is untouched. */
  readonly outcomes: Map<string, ShutdownOutcome>;
}
