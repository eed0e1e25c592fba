import type { RestoreProgress } from "../restore.ts";
import { formatNameList } from "../../lib/core/name-list.ts";

const MAX_NAMED_PODS = 20;

/** Describes the workload at the end of a restore. */
export function formatRunningWorkload({ stranded = [] }: Pick<RestoreProgress, "stranded">): string {
  if (stranded.length === 0) return "the workload is running";
  const pods = formatNameList(stranded, MAX_NAMED_PODS);
  return `the workload is running, except for the pods whose volumes were on the lost controllers: ${pods}`;
}
