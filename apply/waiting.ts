/** Applies that wait for a word in this process: where they are found, and how they go on. */
import type { ApplyAnswer, OperationAnswer } from "../api/wire.ts";
import type { Operation } from "../state/model.ts";
import type { State } from "../state/open.ts";
import type { Run } from "../state/runner.ts";
import { type Hold, newHold, NOT_WAITING, type Teller, type Word } from "./hold.ts";
import { type ApplyDependencies, refused, type ApplyOutcome } from "./service/model.ts";

interface WaitingApply {
  readonly run: Run;
  readonly hold: Hold;
  readonly outcome: () => Promise<ApplyOutcome>;
}

/** The last apply that began to wait in this process, until it is over. The state stands for the node. */
const waiting = new WeakMap<State, WaitingApply>();

/** Carries an apply out; resolves with `answer` when it waits, or with its outcome when it ends without waiting. */
export function untilItWaits(
  state: State,
  apply: { readonly answer: ApplyAnswer; readonly run: (hold: Hold) => Promise<ApplyOutcome> },
): Promise<ApplyOutcome> {
  const waits = Promise.withResolvers<ApplyOutcome>();
  const hold: Hold = newHold((run) => {
    waiting.set(state, { run, hold, outcome: () => outcome });
    waits.resolve({ kind: "answer", answer: { ...apply.answer, operation: run.id } });
  });
  const outcome = apply.run(hold).finally(() => {
    if (waiting.get(state)?.hold === hold) waiting.delete(state);
  });
  return Promise.race([outcome, waits.promise]);
}

/** Goes on with an apply that waits, or takes it back; answers when that is done. */
export async function resumeApply(
  { state }: Pick<ApplyDependencies, "state">,
  operation: string,
  { word, teller }: { readonly word: Word; readonly teller: Teller },
): Promise<ApplyOutcome> {
  const apply = waiting.get(state);
  const told = apply?.run.id === operation ? apply.hold.tell(word, teller) : undefined;
  if (told?.ok === false && told.error.code !== NOT_WAITING) {
    const { code, message, hint } = told.error;
    return refused(409, code, hint === undefined ? message : `${message}; ${hint}`, { operation });
  }
  if (apply === undefined || told?.ok !== true) {
    const phase = state.operations.get(operation)?.phase ?? "unknown";
    return refused(409, NOT_WAITING, `operation ${operation} does not wait to be confirmed: it is ${phase}`, {
      operation,
    });
  }
  apply.run.phase("running");
  apply.run.report(undefined);
  return apply.outcome();
}

/** The CA that becomes the node's if the change that waits is confirmed: its operators are let in until then. */
export const newCaOf = (state: State): string | undefined => waiting.get(state)?.hold.current()?.newCa;

/** With the time that is left to confirm it, where it waits for that. */
export function withConfirmation(state: State, operation: Operation): OperationAnswer {
  const apply = waiting.get(state);
  const wait = apply?.run.id === operation.id ? apply.hold.current() : undefined;
  if (wait?.leftMs === undefined) return operation;
  const leftMs = Math.max(0, Math.round(wait.leftMs()));
  return { ...operation, confirmation: { leftMs, needsNewCa: wait.newCa !== undefined } };
}

/** Somebody came with a certificate of the new CA: where that alone is what is waited for, it is done when this resolves. */
export async function confirmByConnection(
  dependencies: Pick<ApplyDependencies, "state">,
  connection: number,
): Promise<void> {
  const apply = waiting.get(dependencies.state);
  if (apply?.hold.current()?.isByConnection !== true) return;
  await resumeApply(dependencies, apply.run.id, { word: "confirm", teller: { connection, isOfNewCa: true } });
}
