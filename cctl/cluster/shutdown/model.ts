/** The types of `cctl cluster shutdown`. */
import type { NodeAnswer } from "../../../api/wire.ts";

/** A machine of the cluster file, as the command found it. */
export type SurveyedMachine = { readonly name: string } & (
  | { readonly state: "running"; readonly address: string; readonly node: NodeAnswer }
  | { readonly state: "unreachable"; readonly address: string; readonly reason: string }
  | { readonly state: "not-enrolled"; readonly address?: undefined }
);

export type RunningMachine = Extract<SurveyedMachine, { readonly state: "running" }>;

export interface ShutdownPlan {
  /** The machines of a step shut down together, after those of the previous step have stopped responding. */
  readonly steps: readonly (readonly RunningMachine[])[];
  readonly leader: string | undefined;
  readonly warnings: readonly string[];
}

/** The values of `outcome` in the JSON output. docs/guides/shut-down.md explains them. */
export type ShutdownOutcome = "stopped" | "requested" | "failed" | "untouched" | "unreachable" | "not-enrolled";
