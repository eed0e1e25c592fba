/**
 * The life of every operation: begun, stepped, ended, and picked up after a cut. Nothing else writes one. The promises:
 *
 * 1. One at a time, across processes: `beginRun` names the operation in the way, and queues nothing.
 * 2. The beginning is durable before anything acts, and so is each step. Only on a disk that can't be written does the
 *    daemon go on and write the steps later (supervisor/node/steady-state.ts).
 * 3. An operation ends once, and its event follows its end.
 * 4. An exception ends nothing: the operation stays open, as after a power cut.
 * 5. What becomes of an operation whose process is gone stands in `AFTER_A_CUT`.
 */
import type { Clock } from "../lib/core/ports.ts";
import { err, ok, type Result } from "../lib/core/result.ts";
import type { NewEvent, Operation, OperationKind, OperationStep, Requester } from "./model.ts";
import { inTheWay } from "./model.ts";
import type { State } from "./open.ts";
import type { Outcome } from "./operations.ts";

interface AfterACut {
  /** What the daemon consults first, before k0s starts, to take the operation back or finish it. */
  readonly settledBy?: "undo-record" | "stack-folder" | "set-aside";
  /** The node may be half changed: the operation stays open for as long as settling it has to wait. */
  readonly mayWait?: true;
  /** What becomes of one that is still open then. `goes-on`: the code that began it takes it over. */
  readonly fate: (state: State, isResetting: boolean) => "goes-on" | "succeeded" | "failed";
}

const untilInService = ({ meta }: State) => (meta.get("in-service-at-ms") === undefined ? "goes-on" : "succeeded");

const AFTER_A_CUT: Readonly<Record<OperationKind, AfterACut>> = {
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
  // The cut is what was asked for.
  reboot: { fate: () => "succeeded" },
  shutdown: { fate: () => "succeeded" },
  // The slot that was being written is marked bad already.
  stage: { fate: () => "failed" },
  // From the moment that the other slot is armed, whichever slot boots ends it (supervisor/upgrade/trial.ts).
  upgrade: { mayWait: true, fate: ({ meta }) => (meta.get("trial") === undefined ? "failed" : "goes-on") },
  // A backup is in its place whole or not at all, and older ones go only after it.
  backup: { fate: () => "failed" },
  // k0s finishes an uninstall that it was told of.
  "addon-remove": { fate: () => "failed" },
  drain: { fate: () => "failed" },
  enroll: { fate: () => "failed" },
};

export interface RunnerPorts {
  readonly host: { readonly clock: Pick<Clock, "nowMs"> };
  readonly state: Pick<State, "operations" | "events">;
}

type Step = Pick<OperationStep, "id" | "title">;

/** An open operation in the hands of the code that carries it out. */
export interface Run {
  readonly id: string;
  /** Replaces the list of steps, once it is known. */
  readonly plan: (steps: readonly Step[]) => void;
  readonly step: <T, E>(step: Step, work: () => Promise<Result<T, E>>) => Promise<Result<T, E>>;
  /** Records a step that an executor runs (provision/machine/execute.ts). */
  readonly onStep: (step: Step, state: OperationStep["state"]) => void;
  /** What is being done or waited for; `undefined` clears it. */
  readonly report: (message: string | undefined) => void;
  readonly phase: (phase: "running" | "awaiting-confirmation") => void;
  readonly end: (outcome: Outcome, event?: NewEvent) => void;
  readonly succeed: (event?: NewEvent) => void;
  readonly fail: (failureReason: string, event?: NewEvent) => void;
}

/** The answer to a request for an operation that runs in the background. */
export type Begun =
  | { readonly kind: "begun"; readonly operation: string; readonly ended: Promise<void> }
  | { readonly kind: "busy"; readonly operation: string; readonly message: string };

export const busyWith = (running: Operation): Begun => ({
  kind: "busy",
  operation: running.id,
  message: inTheWay(running),
});

const pending = (steps: readonly Step[]): readonly OperationStep[] =>
  steps.map(({ id, title }) => ({ id, title, state: "pending" }));

/** The error is the operation in the way. `version` is the program's. */
export function beginRun(
  ports: RunnerPorts & { readonly version: string },
  kind: OperationKind,
  requester: Requester,
  steps: readonly Step[] = [],
): Result<Run, Operation> {
  const { host, state, version } = ports;
  const begun = state.operations.begin({ kind, requester, version, steps: pending(steps), atMs: host.clock.nowMs() });
  return begun.ok ? ok(runOf(ports, begun.value.id)) : err(begun.error.running);
}

/** Makes this process the owner of an operation that another one began. */
export function takeOver(ports: RunnerPorts, id: string): Run {
  ports.state.operations.adopt(id, ports.host.clock.nowMs());
  return runOf(ports, id);
}

/** An open operation, whose owner stays the same. */
export function runOf({ host: { clock }, state }: RunnerPorts, id: string): Run {
  const onStep: Run["onStep"] = (step, now) =>
    state.operations.step(id, { id: step.id, title: step.title, state: now }, clock.nowMs());
  const end: Run["end"] = (outcome, event) => {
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

/** Open operations whose process is gone, each with its row of the table. A newer release's kind has no row. */
export const cutOff = (state: Pick<State, "operations">): readonly (Operation & Partial<AfterACut>)[] =>
  state.operations.abandoned().map((operation) => ({ ...operation, ...AFTER_A_CUT[operation.kind] }));

/** Ends what was cut off and does not go on, so that it blocks no other operation. */
export function closeCutOff(
  state: State,
  nowMs: number,
  { isResetting, only = () => true }: { readonly isResetting: boolean; readonly only?: (cut: Operation) => boolean },
): void {
  for (const { id, kind, message, fate } of cutOff(state).filter(only)) {
    const run = runOf({ host: { clock: { nowMs: () => nowMs } }, state }, id);
    const became = fate?.(state, isResetting);
    if (became === "succeeded") run.succeed();
    if (became !== "failed") continue;
    const why = `the machine or the program stopped in the middle${message === undefined ? "" : ` (${message})`}`;
    run.fail(why, { kind: "operation-abandoned", severity: "error", message: `operation ${id} (${kind}): ${why}` });
  }
}

/** The same state; `tell` is called after each operation that this process ends. */
export const onOperationEnd = (state: State, tell: () => void): State => ({
  ...state,
  operations: {
    ...state.operations,
    end(...outcome) {
      const ended = state.operations.end(...outcome);
      tell();
      return ended;
    },
  },
});
