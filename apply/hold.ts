/**
 * An apply that waits for a word: to restart, because other controllers must have their files first, or to keep what it
 * has changed. It waits in this process; what a later one finds, apply/recover.ts decides.
 */
import { type AppError, appError, fail } from "../lib/core/app-error.ts";
import { err, ok, type Result } from "../lib/core/result.ts";
import type { Run } from "../state/runner.ts";

/** The operator took it back. */
export const TAKEN_BACK = "taken-back";

export type Word = "confirm" | "take-back";

/** Who gives the word. */
export interface Teller {
  /** Connections are numbered as they are opened. */
  readonly connection: number;
  /** The certificate is of the CA that only the change makes valid. */
  readonly isOfNewCa: boolean;
  /** The call came to an address of `api.listen`, from one of `api.allowFrom`. */
  readonly isInReach?: boolean;
  /** In a coordinated apply, every other controller runs the document already. */
  readonly isLast?: boolean;
}

export interface Wait {
  /** Over when nobody said anything for too long, or when aborted. */
  readonly sleep: (signal: AbortSignal) => Promise<void>;
  /** What the operation shows meanwhile. */
  readonly message: string;
  /** Until it is taken back; absent where cctl itself gives the word. */
  readonly leftMs?: () => number;
  /** Why it is given up when the sleep is over. */
  readonly late: AppError;
  /** Why a confirmation does not count that comes from there. */
  readonly objection?: (teller: Teller) => AppError | undefined;
  /** PEM of the CA whose operators are let in while it waits. */
  readonly newCa?: string;
  /** The first connection of one of them confirms it. */
  readonly isByConnection?: true;
}

export interface Hold {
  /** Called once, by the apply: resolves when it is told something, or the time is over. */
  readonly wait: (run: Run, wait: Wait) => Promise<Result<void, AppError>>;
  /** The wait, for as long as it lasts. */
  readonly current: () => Wait | undefined;
  readonly tell: (word: Word, teller: Teller) => Result<void, AppError>;
  /** Whether the confirmation said that this controller is the last one to restart. */
  readonly isLast: () => boolean;
}

/** `onWait` is called when the apply begins to wait. */
export function newHold(onWait: (run: Run) => void): Hold {
  const told = Promise.withResolvers<Word>();
  let current: Wait | undefined;
  let isLast = false;
  return {
    current: () => current,
    isLast: () => isLast,
    async wait(run, wait) {
      run.phase("awaiting-confirmation");
      run.report(wait.message);
      current = wait;
      onWait(run);
      const ending = new AbortController();
      const late = wait.sleep(ending.signal).then(() => "late" as const);
      const word = await Promise.race([told.promise, late]);
      current = undefined;
      ending.abort();
      if (word === "confirm") return ok(undefined);
      // Taking it back may take minutes: whoever comes too late must not read that it still waits.
      run.phase("running");
      return err(word === "late" ? wait.late : appError(TAKEN_BACK, "it was taken back on request"));
    },
    tell(word, teller) {
      if (current === undefined) return fail(NOT_WAITING, "it does not wait");
      const objection = word === "confirm" ? current.objection?.(teller) : undefined;
      if (objection !== undefined) return err(objection);
      current = undefined;
      isLast = teller.isLast === true;
      told.resolve(word);
      return ok(undefined);
    },
  };
}

/** Error code: the apply waits no longer, or not yet. */
export const NOT_WAITING = "not-waiting";
