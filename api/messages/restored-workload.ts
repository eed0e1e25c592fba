import type { RestoreProgress } from "../restore.ts";

const MAX_NAMED_PODS = 20;

/** Describes the workload at the end of a restore. */
export function formatRunningWorkload({ stranded = [] }: Pick<RestoreProgress, "stranded">): string {
  if (stranded.length === 0) return "the workload is running";
  const more = stranded.length > MAX_NAMED_PODS ? ` and ${stranded.length - MAX_NAMED_PODS} more` : "";
  const pods = `${stranded.slice(0, MAX_NAMED_PODS).join(", ")}${more}`;
  return `the workload is running, except for the pods whose volumes were on the lost controllers: ${pods}`;
}
