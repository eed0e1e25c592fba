/** How far a scrub has come, from what the kernel shows of an array (Documentation/admin-guide/md.rst). Pure. */

/** One running md device with redundancy. Counts and positions are in sectors of 512 bytes. */
export interface SyncFacts {
  /** `md127`. */
  readonly device: string;
  readonly uuid: string;
  readonly level: string;
  /** `idle`, `check`, `recover`, `resync`, … */
  readonly action: string;
  readonly lastAction: string;
  /** Writable, with all its members, and no resync is owed. */
  readonly isWhole: boolean;
  readonly members: readonly string[];
  /** The checkpoint of the running action. */
  readonly completed?: number;
  /** `sync_min`: where an interrupted check stopped; 0 after one that reached the end. */
  readonly stoppedAt: number;
  /** Counted anew by each action. */
  readonly mismatches: number;
  /** Read errors that md repaired, over the life of the members. */
  readonly corrected: number;
  /** The members' bad-block lists. */
  readonly unreadable: number;
}

/** A scrub that has begun. It outlives the process and the boot. */
export interface ScrubRun {
  /** Index of the md device in turn: the mirrored system has six. */
  readonly part: number;
  readonly position: number;
  /** Found before `position`, in earlier parts too. */
  readonly mismatches: number;
  /** The check that the kernel was asked for; absent while the scrub waits. */
  readonly check?: { readonly setting: string; readonly mismatchesBefore: number };
}

export const NEW_RUN: ScrubRun = { part: 0, position: 0, mismatches: 0 };

/** In another boot, or with other members, the kernel's counters are not those of our check. */
const settingOf = (bootId: string, { members }: SyncFacts): string => [bootId, ...members].join(" ");

export const started = (run: ScrubRun, facts: SyncFacts, bootId: string): ScrubRun => ({
  ...run,
  check: { setting: settingOf(bootId, facts), mismatchesBefore: run.mismatches },
});

export const paused = ({ part, position, mismatches }: ScrubRun): ScrubRun => ({ part, position, mismatches });

/** The kernel says `idle` after a finished check and after an interrupted one: only the first moves on to the next part. */
export function advance(run: ScrubRun, facts: SyncFacts | undefined, bootId: string): ScrubRun {
  if (run.check === undefined) return run;
  if (facts === undefined || !facts.isWhole || settingOf(bootId, facts) !== run.check.setting) return paused(run);
  const mismatches = run.check.mismatchesBefore + facts.mismatches;
  if (facts.action === "check") {
    const position = facts.completed ?? 0;
    return position > run.position ? { ...run, position, mismatches } : run;
  }
  if (facts.action !== "idle" || facts.lastAction !== "check" || facts.stoppedAt > 0) return paused(run);
  return { part: run.part + 1, position: 0, mismatches };
}
