/** Tracks the apply that is waiting in this process for an operator's decision, and delivers that decision. */
import type { ApplyAnswer, OperationAnswer } from "../api/wire.ts";
import type { Operation } from "../api/records.ts";
import type { NodeStateStore } from "../state/open.ts";
import type { OperationHandle } from "../state/runner.ts";
import {
  type ApplyDecisionGate,
  createApplyDecisionGate,
  APPLY_NOT_WAITING_CODE,
  type ApplyDecisionSender,
  type ConfirmationDecision,
} from "./hold.ts";
import { type ApplyDependencies, applyRefusal, type ApplyOutcome } from "./service/model.ts";

interface WaitingApply {
  readonly run: OperationHandle;
  readonly hold: ApplyDecisionGate;
  readonly outcome: () => Promise<ApplyOutcome>;
}

/** Holds each node's most recent waiting apply until it ends. The `State` object identifies the node. */
const waiting = new WeakMap<NodeStateStore, WaitingApply>();

/**
 * Runs an apply. Resolves with `answer` as soon as the apply starts waiting, or with its outcome if it ends without
 * waiting.
 */
export function runApplyUntilWaiting(
  state: NodeStateStore,
  apply: { readonly answer: ApplyAnswer; readonly run: (hold: ApplyDecisionGate) => Promise<ApplyOutcome> },
): Promise<ApplyOutcome> {
  const startedWaiting = Promise.withResolvers<ApplyOutcome>();
  const hold: ApplyDecisionGate = createApplyDecisionGate((run) => {
    waiting.set(state, { run, hold, outcome: () => outcome });
    startedWaiting.resolve({ kind: "answer", answer: { ...apply.answer, operation: run.id } });
  });
  const outcome = apply.run(hold).finally(() => {
    if (waiting.get(state)?.hold === hold) waiting.delete(state);
  });
  return Promise.race([outcome, startedWaiting.promise]);
}

/** Confirms or cancels a waiting apply, and resolves when the apply has finished. */
export async function confirmOrCancelApply(
  { state }: Pick<ApplyDependencies, "state">,
  operation: string,
  { word, decidedBy }: { readonly word: ConfirmationDecision; readonly decidedBy: ApplyDecisionSender },
): Promise<ApplyOutcome> {
  const apply = waiting.get(state);
  const delivered = apply?.run.id === operation ? apply.hold.tell(word, decidedBy) : undefined;
  if (delivered?.ok === false && delivered.error.code !== APPLY_NOT_WAITING_CODE) {
    const { code, message, hint } = delivered.error;
    return applyRefusal(409, code, hint === undefined ? message : `${message}; ${hint}`, { operation });
  }
  if (apply === undefined || delivered?.ok !== true) {
    const phase = state.operations.get(operation)?.phase ?? "unknown";
    return applyRefusal(
      409,
      APPLY_NOT_WAITING_CODE,
      `operation ${operation} is not waiting for confirmation: its phase is ${phase}`,
      {
        operation,
      },
    );
  }
  apply.run.phase("running");
  apply.run.report(undefined);
  return apply.outcome();
}

/**
 * Returns the new operator CA of the change that awaits confirmation, if any. Its operators are admitted during the
 * wait.
 */
export const pendingOperatorCaOf = (state: NodeStateStore): string | undefined =>
  waiting.get(state)?.hold.current()?.newCa;

/** Adds the time left for confirmation to an operation that awaits one. */
export function withConfirmationDeadline(state: NodeStateStore, operation: Operation): OperationAnswer {
  const apply = waiting.get(state);
  const wait = apply?.run.id === operation.id ? apply.hold.current() : undefined;
  if (wait?.leftMs === undefined) return operation;
  const leftMs = Math.max(0, Math.round(wait.leftMs()));
  return { ...operation, confirmation: { leftMs, needsNewCa: wait.newCa !== undefined } };
}

/**
 * Handles a connection from an operator of the new CA. If the waiting change needs only that, it is confirmed and
 * finished when this resolves.
 */
export async function confirmOnNewCaConnection(
  dependencies: Pick<ApplyDependencies, "state">,
  connection: number,
): Promise<void> {
  const apply = waiting.get(dependencies.state);
  if (apply?.hold.current()?.isByConnection !== true) return;
  await confirmOrCancelApply(dependencies, apply.run.id, {
    word: "confirm",
    decidedBy: { connection, isFromNewCa: true },
  });
}
