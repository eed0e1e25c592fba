/** Defines the first-boot step that applies one part of the node's configuration. */
import type { RenderedFile } from "../lib/core/rendered.ts";
import type { StepBase } from "../lib/core/step.ts";

/** A step that writes the files of one configuration part and runs its hooks. */
export interface ConfigPartStep extends StepBase {
  readonly kind: "node:part";
  readonly files: readonly RenderedFile[];
  /** The commands that a dry run shows for this step. */
  readonly argv?: readonly (readonly string[])[];
}
