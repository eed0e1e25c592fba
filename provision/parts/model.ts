/** The first-boot step that applies one part of the node's configuration. */
import type { RenderedFile } from "../../lib/core/rendered.ts";
import type { StepBase } from "../../lib/core/step.ts";

/** Writes the files of one part and gives its notice. */
export interface PartStep extends StepBase {
  readonly kind: "node:part";
  readonly files: readonly RenderedFile[];
  /** The programs that a dry run shows. */
  readonly argv?: readonly (readonly string[])[];
}
