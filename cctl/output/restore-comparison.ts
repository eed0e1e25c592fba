/** Formats what a restore loses and keeps. Every command that restores data prints its plan with this. */
import { formatConflict } from "../../api/messages/restore-conflict.ts";
import type { RestoreConflict } from "../../api/restore-conflict.ts";
import { formatPlanSection } from "./plan-section.ts";
import { escapeControlChars } from "./printable.ts";

export interface RestoreComparison {
  readonly lost?: readonly string[] | undefined;
  readonly kept?: readonly string[] | undefined;
  readonly documentChanges?: readonly string[] | undefined;
  /** What happens to each volume. */
  readonly volumes?: readonly string[] | undefined;
  readonly conflicts?: readonly RestoreConflict[] | undefined;
}

export const formatRestoreComparison = ({
  lost = [],
  kept = [],
  documentChanges = [],
  volumes = [],
  conflicts = [],
}: RestoreComparison): readonly string[] => [
  ...formatPlanSection("lost", lost),
  ...formatPlanSection("kept", kept),
  ...formatPlanSection("changed from the backup's document", documentChanges),
  ...formatPlanSection("volume data", volumes),
  ...(conflicts.length === 0 ? [] : ["  conflicts:"]),
  ...conflicts.flatMap(formatConflict).map((line) => `    ${escapeControlChars(line)}`),
];
