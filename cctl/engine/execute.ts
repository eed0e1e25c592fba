/** Checks and executes a list of phases, and reports what a run that stopped has changed. */
import { type AppError, appError, flattenError, formatError, formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import { type Result, err, ok } from "../../lib/core/result.ts";
import { stripNodeNameFromError } from "../store/pins.ts";
import type { NodeFailure } from "./for-each-node.ts";
import { type Phase, type RunNode, type LiveNode, formatLabels } from "./model.ts";
import { isK0sDown } from "./order.ts";
import { checkAllControllersUp, checkControllerCanStop } from "./quorum.ts";
import type { ChangeRecord } from "./record.ts";
import type { Run } from "./run.ts";

export type PhaseExecutor<P extends Phase> = (run: Run, phase: P) => Promise<Result<unknown, AppError>>;

/** The executor of each kind of phase. A new kind does not compile without one. */
export type PhaseExecutors<P extends Phase> = {
  readonly [K in P["kind"]]: PhaseExecutor<Extract<P, { readonly kind: K }>>;
};

const listGuardedControllers = ({ stops }: Phase): readonly LiveNode[] => (typeof stops === "string" ? [] : stops);

/**
 * Checks before anything changes that etcd can bear the first phase that needs all controllers. Nothing can be said
 * about the phases after a repair, but each controller is checked again when its turn comes.
 */
export async function checkPhases(run: Run, phases: readonly Phase[]): Promise<Result<unknown, AppError>> {
  for (const phase of phases) {
    const [{ addsController, repairsControlPlane }, stops] = [phase, listGuardedControllers(phase)];
    if (repairsControlPlane === true || stops.some(isK0sDown)) break;
    if (stops[0] !== undefined) return checkControllerCanStop(run, stops[0]);
    if (addsController === true) return checkAllControllersUp(run);
  }
  return ok(undefined);
}

/** Runs the phases in order until one fails. */
export async function executePhases<P extends Phase>(
  run: Run,
  phases: readonly P[],
  executors: PhaseExecutors<P>,
): Promise<Result<void, AppError>> {
  for (const { nodes } of phases) run.changes.include(nodes);
  for (const phase of phases) {
    if (run.context.io.signal.aborted) return err(appError("interrupted", "interrupted"));
    const ready = phase.addsController === true ? await checkAllControllersUp(run) : ok(undefined);
    if (!ready.ok) return ready;
    // TypeScript cannot tell that the executor under a phase's own kind accepts that phase.
    const execute = executors[phase.kind as P["kind"]] as PhaseExecutor<P>;
    run.stopping = listGuardedControllers(phase);
    const result = await execute(run, phase);
    run.stopping = [];
    if (!result.ok) return result;
  }
  return ok(undefined);
}

/** Returns the error of a run that stopped. It ends with what changed on each node, and then with how to go on. */
export function withChangeRecord(error: AppError, changes: ChangeRecord, fallbackHint?: string): AppError {
  const isInterrupted = error.code === "interrupted" && !changes.isEmpty();
  const {
    hint = isInterrupted ? "run the same command again to continue" : fallbackHint,
    details,
    ...rest
  } = flattenError(error);
  const record = changes.isEmpty() ? ["nothing was changed on any node"] : changes.format();
  return { ...rest, details: [...details, ...record], ...(hint !== undefined && { hint }) };
}

/** Returns the first failure of a loop, for errors that name their node already. The others become its details. */
export function firstFailureToResult(failures: readonly NodeFailure<RunNode>[]): Result<void, AppError> {
  const [first, ...others] = failures.map(({ error }) => error);
  if (first === undefined) return ok(undefined);
  return err({ ...first, details: [...(first.details ?? []), ...others.map(formatErrorOnOneLine)] });
}

/** Turns the failures of a loop into one error. `describe` receives the label of the first node that failed. */
export function failuresToResult(
  failures: readonly NodeFailure<RunNode>[],
  describe: (label: string) => string,
  hint?: string,
): Result<void, AppError> {
  const [first, ...others] = failures.map(({ node, error }) => ({
    label: node.label,
    error: stripNodeNameFromError(node.client?.label ?? node.label, error),
  }));
  if (first === undefined) return ok(undefined);
  // Ctrl-C is no failure of a node, and leaves nothing to fix. The record says what each node has got.
  if (failures.every(({ error }) => error.code === "interrupted")) {
    const started = failures.flatMap(({ node, hasStarted }) => (hasStarted ? node : []));
    const when =
      started.length === 0 ? `before the turn of ${first.label}` : `while waiting for ${formatLabels(started)}`;
    return err(appError("interrupted", `interrupted ${when}; a node finishes what it has started`));
  }
  return err(
    appError(first.error.code, describe(first.label), {
      cause: first.error,
      details: others.flatMap(({ label, error }) => `also on ${label}: ${formatError(error)}`.split("\n")),
      ...(hint !== undefined && { hint }),
    }),
  );
}
