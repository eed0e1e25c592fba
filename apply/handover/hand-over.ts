/**
 * Letting go of the bootstrap CNI. k0s deletes what vanishes under a leader that runs, and applies again what is there
 * when it starts: so it is stopped, the stack's folder is moved out of its sight by one rename, and it is started. At
 * each instant the folder is in one of two places, and k0s may start with either: as before, or handed over.
 */
import { type AppError, appError, fail, formatError } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { mountPointsOf } from "../../config/mount-points.ts";
import { waitForMembers } from "../../k0s/cluster/ask.ts";
import { publishHandover } from "../../k0s/cluster/handover-record.ts";
import { waitForHelm } from "../../k0s/charts/ask.ts";
import { isUp, service, waitUntilReady } from "../../k0s/service/control.ts";
import type { Requester } from "../../state/model.ts";
import { type Begun, beginRun, busyWith, cutOff, type Run, takeOver } from "../../state/runner.ts";
import { missingMount, NOT_MOUNTED } from "../undo/undo.ts";
import { recordTogether } from "../transaction.ts";
import { baselineWithout } from "./baseline.ts";
import { type HandoverDependencies, type HandoverPlan, nodeOf, whereIs } from "./look.ts";
import { keptFolder, stackFolder } from "./model.ts";

const UNIT = "k0scontroller";
const STEPS = {
  stop: { id: "handover:stop", title: `stop ${UNIT}` },
  move: { id: "handover:move", title: "move the stack out of its sight" },
  start: { id: "handover:start", title: `start ${UNIT} and wait until it answers` },
  record: { id: "handover:record", title: "record that GitOps has it" },
} as const;

export const HANDOVER_STEPS = Object.values(STEPS);

/** `changed`: the node is no longer what the plan was made for. */
export type BegunHandover = Begun | { readonly kind: "changed"; readonly operation: string };

/** The operation is the intent: whoever finds it cut off looks where the folder is (`recoverHandover`). */
export function beginHandover(
  dependencies: HandoverDependencies,
  plan: HandoverPlan,
  requester: Requester,
): BegunHandover {
  const { state } = dependencies;
  const begun = beginRun(dependencies, "handover", requester, HANDOVER_STEPS);
  if (!begun.ok) return busyWith(begun.error);
  const run = begun.value;
  // Only from here on nobody else changes the node.
  if (state.baseline.get()?.document.id !== plan.document || state.handover.done() !== undefined) {
    run.fail("somebody changed the node in between; nothing was done");
    return { kind: "changed", operation: run.id };
  }
  return { kind: "begun", operation: run.id, ended: carryOut({ ...dependencies, run }, plan) };
}

interface Running extends HandoverDependencies {
  readonly run: Run;
}

async function carryOut(running: Running, plan: HandoverPlan): Promise<void> {
  const { host, state, run } = running;
  const done = await letGo(running, plan);
  if (done.ok) {
    // If this fails, the daemon's watch tries again.
    if (plan.controlPlane !== undefined) await publishHandover(host, plan.stack);
    const message = `${plan.stack} was handed over to GitOps; its files are kept in ${plan.to}`;
    return run.succeed({ kind: "handed-over", severity: "info", message });
  }
  const back = await putBack(running, plan);
  const error = back.ok
    ? done.error
    : appError("stuck", `${done.error.message}, and it could not be put back`, { cause: back.error });
  const phase = back.ok && back.value === "was-out" ? "rolled-back" : "failed";
  const atMs = host.clock.nowMs();
  run.end({ phase, failureReason: formatError(error) });
  const message = `the hand-over ${run.id} came to nothing: ${error.message}`;
  // Said until somebody asks again: tried again by itself, each try would stop k0s.
  state.handover.set({ status: "False", reason: "Failed", message: `${message}; \`cctl handover\` tries again`, atMs });
  state.events.add({ atMs, kind: "handover-failed", severity: "error", message });
}

async function letGo(running: Running, plan: HandoverPlan): Promise<Result<void, AppError>> {
  const { host, run } = running;
  const stopped = await run.step(STEPS.stop, () => stop(running));
  if (!stopped.ok) return stopped;
  const moved = await run.step(STEPS.move, async () => {
    const renamed = await host.files.rename(plan.from, plan.to);
    // Taken away by hand, or moved by one that was cut off: k0s reads nothing of it, which is what is wanted.
    return !renamed.ok && renamed.error.code === "ENOENT" ? ok(undefined) : renamed;
  });
  if (!moved.ok) return moved;
  const started = await run.step(STEPS.start, () => start(running, plan));
  if (!started.ok) return started;
  return run.step(STEPS.record, async () => record(running, plan));
}

async function stop(running: Running): Promise<Result<void, AppError>> {
  const { host } = running;
  await waitForHelm({ host, report: running.run.report });
  const stopped = await host.systemd.stop(service(UNIT));
  if (!stopped.ok) return stopped;
  const status = await host.systemd.status(service(UNIT));
  if (!status.ok) return status;
  const { activeState, mainPid } = status.value;
  return isUp(status.value) || mainPid !== 0
    ? fail("not-stopped", `${UNIT} was told to stop and is ${activeState}`, {
        hint: `cctl logs NODE --unit ${UNIT} says why`,
      })
    : ok(undefined);
}

async function start(running: Running, { controlPlane }: HandoverPlan): Promise<Result<void, AppError>> {
  const { host, timeoutMs } = running;
  const context = { host, report: running.run.report };
  const status = await host.systemd.status(service(UNIT));
  if (status.ok && status.value.activeState === "failed") await host.systemd.resetFailed(service(UNIT));
  const started = await host.systemd.start(service(UNIT));
  if (!started.ok) return started;
  const ready = await waitUntilReady(context, { unit: UNIT, ...(timeoutMs === undefined ? {} : { timeoutMs }) });
  return ready.ok && controlPlane !== undefined ? waitForMembers(context, controlPlane.members) : ready;
}

/** All that the node remembers of it, at once. */
function record(
  { host, state, parse }: HandoverDependencies,
  { stack, to }: Pick<HandoverPlan, "stack" | "to">,
): Result<void, AppError> {
  const node = nodeOf({ state, parse });
  if (node === undefined) return fail("state", "the recorded document of this node can't be read by this release");
  const atMs = host.clock.nowMs();
  return recordTogether(state, () => {
    state.handover.finish({ stack, keptAt: to, atMs });
    state.baseline.set(baselineWithout(node, stack, { host, state }));
  });
}

/** As before, with k0s running again; that k0s does not answer with the old files either is no reason to stay halfway. */
async function putBack(running: Running, plan: HandoverPlan): Promise<Result<"was-out" | "was-in", AppError>> {
  const { host } = running;
  const { report } = running.run;
  const place = await whereIs(host, plan.from, plan.to);
  if (!place.ok) return place;
  if (place.value === "out") {
    report("putting the stack back");
    const stopped = await stop(running);
    if (!stopped.ok) return stopped;
    const moved = await host.files.rename(plan.to, plan.from);
    if (!moved.ok) return moved;
  }
  const back = await start(running, plan);
  if (!back.ok) report(`${UNIT} does not answer with the old files either: ${back.error.message}`);
  return ok(place.value === "out" ? "was-out" : "was-in");
}

/**
 * At each start of the program, before k0s is up: a hand-over that was cut off is over where the folder was moved, and
 * never was where it was not. Both are whole, so nothing is moved here.
 */
export async function recoverHandover(dependencies: HandoverDependencies): Promise<Result<void, AppError>> {
  const { host, state } = dependencies;
  const left = cutOff(state).find(({ settledBy }) => settledBy === "stack-folder");
  const node = nodeOf(dependencies);
  const stack = state.handover.done()?.stack ?? (node?.wish?.mode === "disabled" ? undefined : node?.wish?.stack);
  if (left === undefined || node === undefined || stack === undefined) return ok(undefined);
  const [from, to] = [stackFolder(stack), keptFolder(stack)];
  const missing = await missingMount(host, [from], mountPointsOf(node.document));
  if (!missing.ok) return missing;
  if (missing.value !== undefined) {
    return fail(
      NOT_MOUNTED,
      `the hand-over ${left.id} was cut off, and what k0s reads is on ${missing.value}, which is not mounted`,
      {
        hint: "it is looked at, and k0s started, as soon as it is",
      },
    );
  }
  const place = await whereIs(host, from, to);
  if (!place.ok) return place;
  const isOut = place.value === "out";
  const recorded = isOut ? record(dependencies, { stack, to }) : ok(undefined);
  if (!recorded.ok) return recorded;
  const became = isOut ? "it had been done, and is recorded now" : "nothing had been changed";
  const message = `the hand-over ${left.id} was cut off; ${became}`;
  const event = { kind: "handover-recovered", severity: "warning", message } as const;
  const run = takeOver(dependencies, left.id);
  if (isOut) run.succeed(event);
  else run.fail(`the node or its program stopped in the middle; ${became}`, event);
  // The program may have died between stopping and starting it.
  return host.systemd.start(service(UNIT), { noBlock: true });
}
