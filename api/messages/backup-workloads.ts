import { formatNameList } from "../../lib/core/name-list.ts";

const MAX_NAMED = 20;

/** Returns a warning that names what a backup's `notRunning` lists, or none if that is empty or unknown. */
export const warnOfNotRunning = (notRunning: readonly string[] = []): readonly string[] =>
  notRunning.length === 0 ? [] : [`down when the backup was made: ${formatNameList(notRunning, MAX_NAMED)}`];
