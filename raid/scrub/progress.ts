/**
 * Tracks the progress of a scrub from the array's sysfs attributes (Documentation/admin-guide/md.rst). The code is
 * pure.
 */

/** The sync state of a running, redundant md device. Counts and positions are in 512-byte sectors. */
export interface ArraySyncState {
  /** The kernel name, for example `md127`. */
  readonly device: string;
  readonly uuid: string;
  readonly level: string;
  /** `idle`, `check`, `recover`, `resync`, … */
  readonly action: string;
  readonly lastAction: string;
  /** True if the array is writable, has all its members and has no pending resync. */
  readonly isWhole: boolean;
  readonly members: readonly string[];
  /** The checkpoint of the running action. */
  readonly completed?: number;
  /** The value of `sync_min`: the sector where an interrupted check stopped, or 0 after a complete check. */
  readonly stoppedAt: number;
  /** The mismatch count, which the kernel resets at the start of each action. */
  readonly mismatches: number;
  /** The number of read errors that md has repaired over the members' lifetime. */
  readonly corrected: number;
  /** The total number of sectors in the members' bad-block lists. */
  readonly unreadable: number;
}

/** The progress of a started scrub. It survives process restarts and reboots. */
export interface ScrubProgress {
  /** The index of the md device being checked. A mirrored system has six. */
  readonly part: number;
  readonly position: number;
  /** The mismatches found before `position`, including those on earlier md devices. */
  readonly mismatches: number;
  /** The kernel check that is in progress. It is absent while the scrub is paused. */
  readonly check?: { readonly setting: string; readonly mismatchesBefore: number };
}

export const INITIAL_SCRUB_PROGRESS: ScrubProgress = { part: 0, position: 0, mismatches: 0 };

/** Identifies the boot and the member set. If either changes, the kernel's counters no longer belong to our check. */
const checkContextKey = (bootId: string, { members }: ArraySyncState): string => [bootId, ...members].join(" ");

export const withScrubStarted = (run: ScrubProgress, syncState: ArraySyncState, bootId: string): ScrubProgress => ({
  ...run,
  check: { setting: checkContextKey(bootId, syncState), mismatchesBefore: run.mismatches },
});

export const toPausedScrubProgress = ({ part, position, mismatches }: ScrubProgress): ScrubProgress => ({
  part,
  position,
  mismatches,
});

/**
 * Updates a scrub's progress from the kernel's state. The kernel reports `idle` after both a finished and an
 * interrupted check, but only a finished one moves on to the next md device.
 */
export function advanceScrubProgress(
  run: ScrubProgress,
  syncState: ArraySyncState | undefined,
  bootId: string,
): ScrubProgress {
  if (run.check === undefined) return run;
  if (syncState === undefined || !syncState.isWhole || checkContextKey(bootId, syncState) !== run.check.setting)
    return toPausedScrubProgress(run);
  const mismatches = run.check.mismatchesBefore + syncState.mismatches;
  if (syncState.action === "check") {
    const position = syncState.completed ?? 0;
    return position > run.position ? { ...run, position, mismatches } : run;
  }
  if (syncState.action !== "idle" || syncState.lastAction !== "check" || syncState.stoppedAt > 0)
    return toPausedScrubProgress(run);
  return { part: run.part + 1, position: 0, mismatches };
}
