/**
 * Manages the lifecycle of every operation: starting it, recording steps, finishing it and recovering after an
 * interruption. No other module writes operations. It guarantees:
 *
 * 1. Only one operation runs at a time, across processes. `beginOperation` returns the conflicting one and never
 *    queues.
 * 2. The start of an operation, and of each step, is durable before any work is done. Only if the disk is unwritable
 *    does the daemon continue and record the steps later (supervisor/node/buffered-state.ts).
 * 3. An operation finishes once, and its event is recorded afterwards.
 * 4. An exception leaves the operation open, just as a power loss does.
 * 5. `INTERRUPTION_POLICIES` defines what happens to an operation whose process is gone.
 */
import type { Clock } from "../lib/core/ports.ts";
import { err, ok, type Result } from "../lib/core/result.ts";
import type { NewEvent } from "./model.ts";
import type { Operation, OperationKind, OperationStep, Requester } from "../api/records.ts";
import { formatOperationBusyMessage } from "./model.ts";
import type { NodeStateStore } from "./open.ts";
import type { OperationOutcome } from "./operations.ts";

interface InterruptionPolicy {
  /** The record that the daemon checks before k0s starts, to roll the operation back or finish it. */
  readonly settledBy?: "undo-record" | "stack-folder" | "set-aside";
  /** If set, the node may be partly changed, so the operation stays open for as long as recovery has to wait. */
  readonly mayWait?: true;
  /**
   * Decides the outcome of an operation that is still open after recovery. With `goes-on`, the code that started it
   * resumes it.
   */
  readonly fate: (state: NodeStateStore, isResetting: boolean) => "goes-on" | "succeeded" | "failed";
}

const untilInService = ({ meta }: NodeStateStore) =>
  meta.get("in-service-at-ms") === undefined ? "goes-on" : "succeeded";

const INTERRUPTION_POLICIES: Readonly<Record<OperationKind, InterruptionPolicy>> = {
  install: { fate: untilInService },
  bootstrap: { fate: untilInService },
  renew: { fate: () => "goes-on" },
  "disk-replace": { fate: () => "goes-on" },
  "disk-add": { fate: () => "goes-on" },
  reset: { fate: (_, isResetting) => (isResetting ? "goes-on" : "failed") },
  apply: { settledBy: "undo-record", mayWait: true, fate: () => "failed" },
  render: { settledBy: "undo-record", fate: () => "failed" },
  handover: { settledBy: "stack-folder", mayWait: true, fate: () => "failed" },
  restore: { settledBy: "set-aside", mayWait: true, fate: () => "failed" },
  "baseline-adopt": { fate: ({ baseline }) => (baseline.get() === undefined ? "failed" : "succeeded") },
  // For these operations, the interruption is the intended result.
  reboot: { fate: () => "succeeded" },
  shutdown: { fate: () => "succeeded" },
  // The slot that was being written is already marked as bad.
  stage: { fate: () => "failed" },
  // Once the other slot is armed, whichever slot boots finishes the operation (supervisor/upgrade/trial.ts).
  upgrade: { mayWait: true, fate: ({ meta }) => (meta.get("trial") === undefined ? "failed" : "goes-on") },
  // A backup is stored completely or not at all, and older ones are deleted only afterwards.
  backup: { fate: () => "failed" },
  // k0s completes an uninstall on its own once it has been requested.
  "addon-remove": { fate: () => "failed" },
  defrag: { fate: () => "failed" },
  // Each certificate is replaced atomically, and the next start of k0s uses it.
  "certificate-renew": { fate: () => "failed" },
  // A volume is replaced completely or not at all (supervisor/volume-restore/put-in-place.ts).
  "volume-restore": { fate: () => "failed" },
  drain: { fate: () => "failed" },
  enroll: { fate: () => "failed" },
};

export interface OperationRunnerDependencies {
  readonly host: { readonly clock: Pick<Clock, "nowMs"> };
  readonly state: Pick<NodeStateStore, "operations" | "events">;
}

type Step = Pick<OperationStep, "id" | "title">;

/** A handle with which the executing code reports an operation's steps, progress and outcome. */
export interface OperationHandle {
  readonly id: string;
  /** Replaces the operation's list of steps once it is known. */
  readonly plan: (steps: readonly Step[]) => void;
  readonly step: <T, E>(step: Step, work: () => Promise<Result<T, E>>) => Promise<Result<T, E>>;
  /** Records the state of a step that an executor runs (provision/machine/execute.ts). */
  readonly onStep: (step: Step, state: OperationStep["state"]) => void;
  /** Sets the progress message. `undefined` clears it. */
  readonly report: (message: string | undefined) => void;
  readonly phase: (phase: "running" | "awaiting-confirmation") => void;
  readonly end: (outcome: OperationOutcome, event?: NewEvent) => void;
  readonly succeed: (event?: NewEvent) => void;
  readonly fail: (failureReason: string, event?: NewEvent) => void;
}

/** The result of requesting a background operation: either it started, or another operation is in progress. */
export type OperationStartResult =
  | { readonly kind: "begun"; readonly operation: string; readonly ended: Promise<void> }
  | { readonly kind: "busy"; readonly operation: string; readonly message: string };

export const operationBusyResult = (running: Operation): OperationStartResult => ({
  kind: "busy",
  operation: running.id,
  message: formatOperationBusyMessage(running),
});

const pending = (steps: readonly Step[]): readonly OperationStep[] =>
  steps.map(({ id, title }) => ({ id, title, state: "pending" }));

/**
 * Starts an operation and returns its handle. If another one is in progress, that one is returned as the error.
 * `version` is the Corium version.
 */
export function beginOperation(
  ports: OperationRunnerDependencies & { readonly version: string },
  kind: OperationKind,
  requester: Requester,
  steps: readonly Step[] = [],
): Result<OperationHandle, Operation> {
  const { host, state, version } = ports;
  const started = state.operations.begin({ kind, requester, version, steps: pending(steps), atMs: host.clock.nowMs() });
  return started.ok ? ok(getOperationHandle(ports, started.value.id)) : err(started.error.running);
}

/** Makes this process the owner of an operation that another process started. */
export function takeOperationOwnership(ports: OperationRunnerDependencies, id: string): OperationHandle {
  ports.state.operations.adopt(id, ports.host.clock.nowMs());
  return getOperationHandle(ports, id);
}

/** Returns a handle for an open operation without changing its owner. */
export function getOperationHandle(
  { host: { clock }, state }: OperationRunnerDependencies,
  id: string,
): OperationHandle {
  const onStep: OperationHandle["onStep"] = (step, stepState) =>
    state.operations.step(id, { id: step.id, title: step.title, state: stepState }, clock.nowMs());
  const end: OperationHandle["end"] = (outcome, event) => {
    const atMs = clock.nowMs();
    state.operations.end(id, outcome, atMs);
    if (event !== undefined) state.events.add({ atMs, ...event });
  };
  return {
    id,
    plan: (steps) => state.operations.plan(id, pending(steps), clock.nowMs()),
    async step(step, work) {
      onStep(step, "running");
      const result = await work();
      onStep(step, result.ok ? "done" : "failed");
      return result;
    },
    onStep,
    report: (message) => state.operations.message(id, message, clock.nowMs()),
    phase: (phase) => state.operations.phase(id, phase, clock.nowMs()),
    end,
    succeed: (event) => end({ phase: "succeeded" }, event),
    fail: (failureReason, event) => end({ phase: "failed", failureReason }, event),
  };
}

/**
 * Lists the open operations whose process is gone, each with its interruption policy. A kind from a newer release has
 * no policy.
 */
export const listInterruptedOperations = (
  state: Pick<NodeStateStore, "operations">,
): readonly (Operation & Partial<InterruptionPolicy>)[] =>
  state.operations.abandoned().map((operation) => ({ ...operation, ...INTERRUPTION_POLICIES[operation.kind] }));

/** Finishes the interrupted operations that will not be resumed, so that they do not block new ones. */
export function finishInterruptedOperations(
  state: NodeStateStore,
  nowMs: number,
  {
    isResetting,
    only = () => true,
  }: { readonly isResetting: boolean; readonly only?: (operation: Operation) => boolean },
): void {
  for (const { id, kind, message, fate } of listInterruptedOperations(state).filter(only)) {
    const run = getOperationHandle({ host: { clock: { nowMs: () => nowMs } }, state }, id);
    const outcome = fate?.(state, isResetting);
    if (outcome === "succeeded") run.succeed();
    if (outcome !== "failed") continue;
    const why = `interrupted because the machine or the Corium process stopped${message === undefined ? "" : ` (${message})`}`;
    run.fail(why, { kind: "operation-abandoned", severity: "error", message: `operation ${id} (${kind}): ${why}` });
  }
}

/** Wraps the state so that `listener` is called after this process finishes an operation. */
export const withOperationEndListener = (state: NodeStateStore, listener: () => void): NodeStateStore => ({
  ...state,
  operations: {
    ...state.operations,
    end(...outcome) {
      const ended = state.operations.end(...outcome);
      listener();
      return ended;
    },
  },
});
