/** The types of `cctl cluster shutdown`. */
import type { NodeAnswer } from "../../../api/wire.ts";
import type { CctlContext } from "../../cli/context.ts";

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

export interface ShutdownRun {
  /** The context for calls to nodes. It prints no refusals, because the command prints one JSON document of its own. */
  readonly context: CctlContext;
  readonly print: (line: string) => void;
  /** Prints a warning and adds it to `warnings`. */
  readonly warn: (warning: string) => void;
  readonly warnings: readonly string[];
  /** The outcomes by machine name. A running machine that is missing here is untouched. */
  readonly outcomes: Map<string, ShutdownOutcome>;
}
