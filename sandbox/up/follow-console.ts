/** Follows a node through its serial console. Unlike a status request, that costs the node nothing. */
import type { ProgressMonitor } from "./monitor.ts";

export const IN_SERVICE_PATTERN = /^phase: in-service/m;

/** These prefixes are stable (supervisor/console/frame.ts). */
const ACTIVITY_LINE = /^(?:step|doing|waiting): /;
const NOTICE_LINE = /^(?:warning|problem): /;
const PANIC = /Kernel panic - not syncing.*/;
const NODE_ERROR = /^error: (.*(?:\n {2}.*)*)/m;

export interface FollowedNode {
  readonly name: string;
  readonly log: string;
  /** Returns all console output so far. */
  readonly readConsole: () => string;
  readonly hasStopped: () => boolean;
}

/** Prints the node's steps until `find` returns a result for the console's complete lines. Throws if the node fails. */
export type ConsoleWait = <T>(what: string, find: (text: string) => T | null | undefined) => Promise<T>;

/** Only steps and work have numbers that mean progress. In other lines, they are timestamps, countdowns and retries. */
const withoutClocks = (line: string): string =>
  /^(?:step|doing): /.test(line) ? line : line.replaceAll(/\d+(?:min|ms|s)?|[^a-z]/gi, "");

export function followConsole(
  monitor: ProgressMonitor,
  { name, log, readConsole, hasStopped }: FollowedNode,
): ConsoleWait {
  const logHint = `the console log is in ${log}`;
  const seen = new Set<string>();
  let text = "";
  let activity: string | undefined;

  function readNewLines(): void {
    const all = readConsole();
    const added = all.slice(text.length, all.lastIndexOf("\n") + 1);
    text += added;
    for (const line of added.split("\n")) {
      const [key, isActivity] = [withoutClocks(line), ACTIVITY_LINE.test(line)];
      if (isActivity) activity = line;
      if (!seen.has(key) && (isActivity || NOTICE_LINE.test(line))) monitor.print(`${name}: ${line}`);
      seen.add(key);
    }
  }

  /** GRUB's harmless errors have the same prefix, so the search starts at Corium's first screen. */
  function findFailure(): string | undefined {
    const start = text.search(/^phase: /m);
    return PANIC.exec(text)?.[0] ?? (start === -1 ? undefined : NODE_ERROR.exec(text.slice(start))?.[1]);
  }

  return (what, find) => {
    monitor.print(`waiting for ${what}`);
    let lastFailure: string | undefined;
    const poll = () => {
      const isGone = hasStopped();
      readNewLines();
      const failure = findFailure();
      // An error is reported once it has stopped growing, because its hints arrive line by line.
      if (failure !== undefined && failure === lastFailure) throw new Error(`${name}: ${failure}\n${logHint}`);
      lastFailure = failure;
      if (failure !== undefined) return undefined;
      const found = find(text) ?? undefined;
      if (found === undefined && isGone) throw new Error(`${name} stopped while waiting for ${what}; ${logHint}`);
      return found;
    };
    return monitor.waitFor({ what, logHint, poll, readProgress: () => seen.size, readActivity: () => activity });
  };
}
