/**
 * Pauses an apply until an operator confirms or cancels it: either before the restart, while other controllers write
 * their files, or after the change, to decide whether to keep it. The wait lives in this process. apply/recover.ts
 * decides what a later process does with it.
 */
import { type AppError, appError, fail } from "../lib/core/app-error.ts";
import { err, ok, type Result } from "../lib/core/result.ts";
import type { OperationHandle } from "../state/runner.ts";

/** The error code for an apply that an operator cancelled. */
export const CANCELLED_BY_OPERATOR_CODE = "taken-back";

export type ConfirmationDecision = "confirm" | "take-back";

/** Describes the client that confirms or cancels a waiting apply. */
export interface ApplyDecisionSender {
  /** The connection's number. Connections are numbered in the order in which they are opened. */
  readonly connection: number;
  /** True if the client's certificate is from the new CA that this change introduces. */
  readonly isFromNewCa: boolean;
  /** True if the request arrived at an `api.listen` address and came from an `api.allowFrom` address. */
  readonly isAddressAllowed?: boolean;
  /** True if the request came from the local socket or a loopback address, which the firewall does not filter. */
  readonly isLocal?: boolean;
  /** True in a coordinated apply if every other controller already runs the document. */
  readonly isLast?: boolean;
}

export interface ConfirmationWaitOptions {
  /** Resolves when the wait times out or the signal aborts. */
  readonly sleep: (signal: AbortSignal) => Promise<void>;
  /** The message that the operation shows while it waits. */
  readonly message: string;
  /** Returns the time left until the rollback. Absent when cctl itself sends the decision. */
  readonly leftMs?: () => number;
  /** The error to report when the wait times out. */
  readonly late: AppError;
  /** Returns an error if a confirmation from this sender must be rejected. */
  readonly findRejection?: (sender: ApplyDecisionSender) => AppError | undefined;
  /** The PEM certificate of the new CA, whose operators are admitted during the wait. */
  readonly newCa?: string;
  /** If set, the first connection from an operator of the new CA confirms the change. */
  readonly isByConnection?: true;
}

export interface ApplyDecisionGate {
  /** Waits for a decision or the timeout. The apply calls this once. */
  readonly wait: (run: OperationHandle, wait: ConfirmationWaitOptions) => Promise<Result<void, AppError>>;
  /** Returns the options of the wait in progress, or undefined if the apply is not waiting. */
  readonly current: () => ConfirmationWaitOptions | undefined;
  readonly tell: (decision: ConfirmationDecision, sender: ApplyDecisionSender) => Result<void, AppError>;
  /** Returns true if the confirmation marked this controller as the last one to restart. */
  readonly isLast: () => boolean;
}

/** Creates the handle on which an apply waits for an operator's decision. `onWait` is called when the wait begins. */
export function createApplyDecisionGate(onWait: (run: OperationHandle) => void): ApplyDecisionGate {
  const decided = Promise.withResolvers<ConfirmationDecision>();
  let current: ConfirmationWaitOptions | undefined;
  let isLast = false;
  return {
    current: () => current,
    isLast: () => isLast,
    async wait(run, wait) {
      run.phase("awaiting-confirmation");
      run.report(wait.message);
      current = wait;
      onWait(run);
      const sleepAbort = new AbortController();
      const late = wait.sleep(sleepAbort.signal).then(() => "late" as const);
      const decision = await Promise.race([decided.promise, late]);
      current = undefined;
      sleepAbort.abort();
      if (decision === "confirm") return ok(undefined);
      // A rollback can take minutes, and an operator who arrives too late must not see the operation as still waiting.
      run.phase("running");
      return err(
        decision === "late" ? wait.late : appError(CANCELLED_BY_OPERATOR_CODE, "the change was canceled on request"),
      );
    },
    tell(decision, sender) {
      if (current === undefined) return fail(APPLY_NOT_WAITING_CODE, "the operation is not waiting for confirmation");
      const findRejection = decision === "confirm" ? current.findRejection?.(sender) : undefined;
      if (findRejection !== undefined) return err(findRejection);
      current = undefined;
      isLast = sender.isLast === true;
      decided.resolve(decision);
      return ok(undefined);
    },
  };
}

/** The error code for a decision sent to an apply that is not waiting, either not yet or no longer. */
export const APPLY_NOT_WAITING_CODE = "not-waiting";
