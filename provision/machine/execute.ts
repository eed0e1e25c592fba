/**
 * The step engine, which runs the plans of bootstrap, installation and apply.
 *
 * Each step is checked first and skipped if it is already done. A destructive step is durably journalled before it
 * runs, and its intent is closed once its check passes, so power may be lost at any moment. An open intent is run again
 * on exactly the same disks, and a closed one is never run again. The machine's state decides what is done; the journal
 * decides what may be destroyed.
 */
import type { AppError } from "../../lib/core/app-error.ts";
import type { DiskIdentity, DisksInUseInventory } from "../../lib/core/disk.ts";
import type { Host } from "../../lib/core/ports.ts";
import type { Result } from "../../lib/core/result.ts";
import type { Secret } from "../../lib/core/secret.ts";
import type { StepExecutorsByKind, StepBase, StepContext, StepExecutor } from "../../lib/core/step.ts";
import type { StepIntent } from "../../state/model.ts";
import type { OperationStep } from "../../api/records.ts";
import { appError, fail } from "../../lib/core/app-error.ts";
import { isSameDisk } from "../../lib/core/disk.ts";
import { formatDiskIdentity, areSameDisks } from "./disk-identity.ts";
import { err, ok } from "../../lib/core/result.ts";

/**
 * Records the intents of destructive steps. A change is durable once `open` or `close` returns. Opening an id again
 * replaces its row.
 */
export interface IntentJournal {
  intents(): readonly StepIntent[];
  open(intent: StepIntent): void;
  close(stepId: string, atMs: number): void;
}

export interface StepExecutionOptions {
  readonly host: Host;
  readonly secrets: ReadonlyMap<string, Secret>;
  readonly journal: IntentJournal;
  /**
   * Reads the disk inventory. It is called before each destructive step, so a disk is touched only if it is found by
   * its identity.
   */
  readonly inventory: () => Promise<Result<DisksInUseInventory, AppError>>;
  readonly onStep?: (step: StepBase, state: OperationStep["state"]) => void;
  /** Receives a description of the current work or wait. `undefined` clears it. */
  readonly onMessage?: (message: string | undefined) => void;
  /**
   * Returns true if the document was replaced after this intent was written. Different disks, or the same disks in
   * another role, are then a new decision for which the planner has consent. Otherwise they are treated as a mix-up and
   * refused.
   */
  readonly isSuperseded?: (intent: StepIntent) => boolean;
  /** No step starts after the signal is aborted. The signal does not interrupt a step that has started. */
  readonly signal?: AbortSignal;
}

/** Runs the steps in order until one fails. The error names that step and carries its cause. */
export async function executeSteps<S extends StepBase>(
  steps: readonly S[],
  executors: StepExecutorsByKind<S>,
  execution: StepExecutionOptions,
): Promise<Result<void, AppError>> {
  const isStopped = (): boolean => execution.signal?.aborted === true;
  for (const step of steps) {
    if (isStopped()) return fail("stopped", "interrupted before the next step started");
    execution.onStep?.(step, "running");
    execution.onMessage?.(step.title);
    const outcome = await executeStep(step, getStepExecutor(executors, step), execution);
    execution.onMessage?.(undefined);
    // The stop may itself have caused the failure, so the step is left unfinished, as after a power loss.
    if (!outcome.ok && isStopped()) return fail("stopped", `interrupted during step ${step.id}`);
    execution.onStep?.(step, outcome.ok ? outcome.value : "failed");
    if (!outcome.ok)
      return err(appError("step-failed", `failed to ${step.title} (${step.id})`, { cause: outcome.error }));
  }
  return ok(undefined);
}

/** Returns a step's executor. The lookup cannot fail, because the record has an executor for every step kind. */
export function getStepExecutor<S extends StepBase>(executors: StepExecutorsByKind<S>, step: S): StepExecutor<S> {
  return executors[step.kind as S["kind"]] as unknown as StepExecutor<S>;
}

async function executeStep<S extends StepBase>(
  step: S,
  executor: StepExecutor<S>,
  execution: StepExecutionOptions,
): Promise<Result<"done" | "skipped", AppError>> {
  const { host, journal, secrets } = execution;
  const context: StepContext = { host, secrets, report: (message) => execution.onMessage?.(message) };
  const intent = journal.intents().find((candidate) => candidate.stepId === step.id);

  const before = await executor.check(step, context);
  if (!before.ok) return before;
  if (before.value === "done") {
    if (intent !== undefined && intent.closedAtMs === undefined) journal.close(step.id, host.clock.nowMs());
    return ok("skipped");
  }

  const destroys = step.destroys ?? [];
  if (destroys.length > 0) {
    const allowed = await checkSafeToDestroy(step, destroys, intent, execution);
    if (!allowed.ok) return allowed;
    const isResumed = intent !== undefined && intent.closedAtMs === undefined && areSameDisks(intent.disks, destroys);
    if (!isResumed) journal.open({ stepId: step.id, step, disks: destroys, openedAtMs: host.clock.nowMs() });
  }

  const result = await executor.run(step, context);
  if (!result.ok) return result;
  const after = await executor.check(step, context);
  if (!after.ok) return after;
  if (after.value !== "done")
    return fail("not-done", "the step reported no error, but its result was not found on the machine afterwards");
  if (destroys.length > 0) journal.close(step.id, host.clock.nowMs());
  return ok("done");
}

/**
 * The last check before data is destroyed: the step must match its journalled intent, and its disks must be present and
 * not in use.
 */
async function checkSafeToDestroy(
  step: StepBase,
  destroys: readonly DiskIdentity[],
  intent: StepIntent | undefined,
  execution: StepExecutionOptions,
): Promise<Result<void, AppError>> {
  if (intent !== undefined && execution.isSuperseded?.(intent) !== true) {
    const matched = matchesIntent(step, destroys, intent);
    if (!matched.ok) return matched;
  }
  const inventory = await execution.inventory();
  if (!inventory.ok) return inventory;
  for (const identity of destroys) {
    const found = inventory.value.disks.filter((disk) => isSameDisk(disk.identity, identity));
    const [disk] = found;
    if (disk === undefined)
      return fail("disk-gone", `disk ${formatDiskIdentity(identity)} was not found`, {
        hint: "this step wrote nothing; reconnect the disk, or apply a corrected document",
      });
    if (found.length > 1)
      return fail("disk-ambiguous", `more than one disk has the identity ${formatDiskIdentity(identity)}`, {
        details: found.map((each) => each.path),
      });
    if (disk.isBootMedium)
      return fail("boot-medium", `refusing to erase ${disk.path}: this system booted from that device`);
    const user = disk.users.find((each) => each.isBusy);
    if (user !== undefined)
      return fail("disk-busy", `${disk.path} (${formatDiskIdentity(identity)}) is in use by ${user.kind} ${user.name}`);
  }
  return ok(undefined);
}

function matchesIntent(step: StepBase, destroys: readonly DiskIdentity[], intent: StepIntent): Result<void, AppError> {
  if (!areSameDisks(intent.disks, destroys))
    return fail("intent-disks", "this step was started on different disks than it is now planned for", {
      details: [
        `started on: ${intent.disks.map(formatDiskIdentity).join(", ")}`,
        `planned for: ${destroys.map(formatDiskIdentity).join(", ")}`,
      ],
      hint: "reconnect the original disks, or apply a corrected document",
    });
  if (intent.closedAtMs !== undefined)
    return fail(
      "intent-closed",
      "this step already completed once, but its result is missing; refusing to erase the disks again",
      {
        hint: "the disks may contain this node's data: inspect them, then reset the node or apply a corrected document",
      },
    );
  const [journalled, planned] = [chosenUuids(intent.step), chosenUuids(step)];
  if (journalled !== planned)
    return fail("intent-uuids", "this step was started with different UUIDs than it is now planned with", {
      details: [`started with: ${journalled}`, `planned with: ${planned}`],
    });
  return ok(undefined);
}

/** Returns the sorted filesystem, partition and array UUIDs found anywhere in a step. A resumed step must keep them. */
function chosenUuids(step: StepBase): string {
  const text = JSON.stringify({ ...step, destroys: [], title: "" }).toLowerCase();
  const uuid = /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-f]{8}(?::[0-9a-f]{8}){3}/g;
  return [...new Set(text.match(uuid) ?? [])].sort().join(" ");
}
