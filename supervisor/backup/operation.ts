/** A backup as an operation of its own: asked for over the API, or begun by the timer. */
import { formatSize } from "../../disks/describe.ts";
import { whatIsMissing } from "../../k0s/service/control.ts";
import { type AppError, fail, inOneLine } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import type { Requester } from "../../state/model.ts";
import { type Begun, beginRun, busyWith, cutOff, runOf } from "../../state/runner.ts";
import { removeLeftovers } from "./leftovers.ts";
import { type BackupPlan, carryOutBackup, planBackup, stepsOf } from "./make.ts";
import type { BackupPorts } from "./model.ts";
import { recordFailed } from "./records.ts";

/** For so long the timer's backup waits for other operations, and for a k0s that is starting. */
export const PATIENCE_MS = 60 * 60_000;
const LOOK_MS = 15_000;

export function beginBackup(ports: BackupPorts, plan: BackupPlan, requester: Requester): Begun {
  const begun = beginRun(ports, "backup", requester, stepsOf(plan));
  if (!begun.ok) return busyWith(begun.error);
  const run = begun.value;
  const carryOut = async (): Promise<void> => {
    const made = await carryOutBackup(ports, run, plan);
    if (!made.ok) return run.fail(inOneLine(made.error), failedEvent(made.error));
    const { name, sizeBytes, places } = made.value;
    const message = `${name} (${formatSize(sizeBytes)}) is in ${places.join(" and ")}`;
    run.succeed({ kind: "backup", severity: "info", message });
  };
  return { kind: "begun", operation: run.id, ended: carryOut() };
}

const failedEvent = (error: AppError) =>
  ({ kind: "backup-failed", severity: "error", message: `the backup failed: ${inOneLine(error)}` }) as const;

/** What the timer does. A node that was off catches up at its boot, when k0s does not answer yet. */
export async function runScheduled(ports: BackupPorts, signal: AbortSignal): Promise<Result<void, AppError>> {
  const { host, state } = ports;
  // The daemon closes these only when it starts, and it may be off.
  for (const { id } of cutOff(state).filter(({ kind }) => kind === "backup")) {
    runOf(ports, id).fail("the machine or the program stopped in the middle");
  }
  // The wait below may take an hour. If this fails, the backup tries again and reports it.
  await removeLeftovers(ports);
  const isReady = async () => state.operations.running() === undefined && (await whatIsMissing(host)) === undefined;
  const untilMs = host.clock.monotonicMs() + PATIENCE_MS;
  for (;;) {
    const isLate = host.clock.monotonicMs() >= untilMs;
    if (isLate || (await isReady())) {
      const plan = await planBackup(ports, { isScheduled: true });
      if (!plan.ok) return notBegun(ports, plan.error);
      const begun = beginBackup(ports, plan.value, { kind: "document" });
      if (begun.kind === "begun") {
        await begun.ended;
        const reason = state.operations.get(begun.operation)?.failureReason;
        return reason === undefined ? ok(undefined) : fail("backup", reason);
      }
      if (isLate) return notBegun(ports, { code: "busy", message: begun.message });
    }
    await host.clock.sleep(LOOK_MS, signal);
    if (signal.aborted) return fail("stopped", "stopped before it began");
  }
}

function notBegun({ host, state }: BackupPorts, error: AppError): Result<never, AppError> {
  const atMs = host.clock.nowMs();
  recordFailed(state, atMs, inOneLine(error));
  state.events.add({ atMs, ...failedEvent(error) });
  return { ok: false, error };
}
