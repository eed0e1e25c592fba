/** Runs bootstrap as an operation: starts or resumes it, records its steps and messages, and reports its outcome. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import type { StepExecutorsByKind, StepBase } from "../../lib/core/step.ts";
import type { Secret } from "../../lib/core/secret.ts";
import type { StepIntent } from "../../state/model.ts";
import type { OperationStep } from "../../api/records.ts";
import {
  beginOperation,
  listInterruptedOperations,
  type OperationHandle,
  type OperationRunnerDependencies,
  getOperationHandle,
  takeOperationOwnership,
} from "../../state/runner.ts";
import type { BootstrapServices, FoundDocument } from "./bootstrap-services.ts";
import { fail, findRootCause, formatError } from "../../lib/core/app-error.ts";
import { ok } from "../../lib/core/result.ts";
import { executeSteps } from "../../provision/machine/execute.ts";
import { checkDisksUnchanged, isPlannedDisk } from "./confirmed-disks.ts";
import { findOpenConflicts } from "../../api/messages/restore-conflict.ts";
import type { FirstBootDisk } from "../../api/first-boot.ts";

const pollMs = 1_000;

/** The result of a bootstrap. A failure includes the operation it ends, if one was started. */
export type BootstrapOutcome =
  { readonly ok: true } | { readonly ok: false; readonly error: AppError; readonly run?: OperationHandle | undefined };

export const bootstrapFailure = (error: AppError, run?: OperationHandle): BootstrapOutcome => ({
  ok: false,
  error,
  run,
});

export const IN_SERVICE_EVENT = { kind: "in-service", severity: "info", message: "this node is in service" } as const;

/** Reports a failure to the console, the event log and the operation, and returns the process exit code. */
export async function reportBootstrapOutcome(services: BootstrapServices, outcome: BootstrapOutcome): Promise<number> {
  if (!outcome.ok) failOperation(services, outcome.run, outcome.error);
  await services.reporter.flush();
  return outcome.ok ? 0 : 1;
}

/**
 * Starts the operation, or resumes the one that a power loss interrupted, so that the history shows a single bootstrap.
 */
export async function startOrResumeBootstrapOperation(
  services: BootstrapServices,
  kind: "bootstrap" | "install",
): Promise<Result<OperationHandle, AppError>> {
  const { host, state, reporter, signal } = services;
  for (;;) {
    const interrupted = listInterruptedOperations(state).find((operation) => operation.kind === kind);
    const run =
      interrupted === undefined
        ? beginOperation(services, kind, { kind: "document" })
        : ok(takeOperationOwnership(services, interrupted.id));
    if (run.ok) return run;
    reporter.emit({ state: "waiting", message: `waiting for operation ${run.error.id} (${run.error.kind}) to finish` });
    await host.clock.sleep(pollMs, signal);
    if (signal?.aborted === true) return fail("stopped", "stopped while waiting for another operation");
  }
}

/**
 * Marks the bootstrap operation as succeeded if power was lost after the marker file was written but before the
 * operation was closed. The bootstrap unit no longer starts in that case, so the API daemon calls this at startup, as
 * does a manual `corium bootstrap`.
 */
export function closeFinishedBootstrapOperation(ports: OperationRunnerDependencies): void {
  const interrupted = listInterruptedOperations(ports.state).find(({ kind }) => kind === "bootstrap");
  if (interrupted === undefined) return;
  const run = getOperationHandle(ports, interrupted.id);
  const last = interrupted.steps.find(({ state }) => state === "running");
  if (last !== undefined) run.onStep(last, "done");
  run.succeed(IN_SERVICE_EVENT);
}

interface PlannedSteps<S extends StepBase> {
  readonly run: OperationHandle;
  readonly steps: readonly S[];
  /** The disks as the planner saw them. */
  readonly disks: readonly FirstBootDisk[];
  readonly executors: StepExecutorsByKind<S>;
  readonly secrets: ReadonlyMap<string, Secret>;
  readonly isSuperseded: (intent: StepIntent) => boolean;
  readonly onStep?: (step: S, state: OperationStep["state"]) => void;
}

export async function runBootstrapSteps<S extends StepBase>(
  services: BootstrapServices,
  { run, steps, disks, executors, secrets, isSuperseded, onStep }: PlannedSteps<S>,
): Promise<Result<void, AppError>> {
  const { host, state, reporter, signal } = services;
  run.plan(steps);
  let current: StepBase | undefined;
  let areDisksChecked = false;
  // Hours may pass between the plan and the first write, for example while the node waits for its join token.
  const readDisksBeforeWrite = async () => {
    if (areDisksChecked) return (services.readDiskUse ?? services.readInventory)();
    areDisksChecked = true;
    const inventory = await services.readInventory((disk) => isPlannedDisk(disks, disk));
    const unchanged = inventory.ok ? checkDisksUnchanged(disks, inventory.value) : inventory;
    return unchanged.ok ? inventory : unchanged;
  };
  return executeSteps(steps, executors, {
    host,
    secrets,
    journal: state.journal,
    inventory: readDisksBeforeWrite,
    isSuperseded,
    ...(signal === undefined ? {} : { signal }),
    onStep: (step, stepState) => {
      if (stepState === "running") current = step;
      run.onStep(step, stepState);
      onStep?.(step as S, stepState);
    },
    onMessage: (message) => {
      run.report(message);
      const step = current === undefined ? {} : { step: { id: current.id, title: current.title } };
      if (message !== undefined) reporter.emit({ state: "running", ...step, message });
    },
  });
}

/**
 * Reports a failure with its cause. The failure is not final: a corrected document, `cctl retry` or the next boot tries
 * again.
 */
function failOperation(services: BootstrapServices, run: OperationHandle | undefined, error: AppError): void {
  const { host, state, reporter } = services;
  // The machine is shutting down, so leave the operation open for the next boot to resume. Any error may come from the
  // stop itself, because systemd also ends the programs that bootstrap started.
  if (services.signal?.aborted === true) return;
  const atMs = host.clock.nowMs();
  const text = formatError(error);
  const [first = error.message] = text.split("\n");
  if (run !== undefined && state.operations.running()?.id === run.id) run.fail(text);
  state.events.add({ atMs, kind: "bootstrap-failed", severity: "error", message: first });
  const errorCode = findRootCause(error).code;
  reporter.emit({ state: "failed", error: text.split("\n"), errorCode, conflicts: findOpenConflicts(error) });
}

/** Stores the document unless it is already the latest, and returns the time since which it has been the active one. */
export function recordActiveDocument({ host, state }: BootstrapServices, found: FoundDocument): number {
  const [latest, ...older] = state.documents.list();
  if (latest?.sha256 !== found.sha256) {
    const { text, origin } = found;
    return state.documents.add({ text, origin, atMs: host.clock.nowMs(), requester: { kind: "document" } }).atMs;
  }
  let sinceMs = latest.atMs;
  for (const stored of older) {
    if (stored.sha256 !== found.sha256) break;
    sinceMs = stored.atMs;
  }
  return sinceMs;
}

/**
 * Returns true if an earlier document created the intent. If the clock was set back the result may wrongly be false,
 * which is safe because it only causes more refusals.
 */
export const isStepIntentSuperseded = (intent: StepIntent, storedAtMs: number): boolean =>
  intent.openedAtMs < storedAtMs;
