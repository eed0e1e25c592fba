import type { RestoreProgress } from "../restore.ts";
import { formatNameList } from "../../lib/core/name-list.ts";

const MAX_NAMED = 20;

/** Describes the workload at the end of a restore. */
export function formatRunningWorkload(progress: Pick<RestoreProgress, "stranded" | "alreadyDown">): string {
  const describe = (what: string, names: readonly string[] = []): readonly string[] =>
    names.length === 0 ? [] : [`${what}: ${formatNameList(names, MAX_NAMED)}`];
  const exceptions = [
    ...describe("the pods whose volumes were on the lost controllers", progress.stranded),
    ...describe("what was already down when the backup was made", progress.alreadyDown),
  ];
  return `the workload is running${exceptions.length === 0 ? "" : `, except for ${exceptions.join("; and ")}`}`;
}
