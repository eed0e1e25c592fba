/** Runs a backup as its own operation, started by an API request or by the backup timer. */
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

/** How long a scheduled backup waits for other operations to finish and for k0s to start. */
export const PATIENCE_MS = 60 * 60_000;
const POLL_INTERVAL_MS = 15_000;

export function beginBackup(ports: BackupPorts, plan: BackupPlan, requester: Requester): Begun {
  const started = beginRun(ports, "backup", requester, stepsOf(plan));
  if (!started.ok) return busyWith(started.error);
  const run = started.value;
  const execute = async (): Promise<void> => {
    const created = await carryOutBackup(ports, run, plan);
    if (!created.ok) return run.fail(inOneLine(created.error), failedEvent(created.error));
    const { name, sizeBytes, places } = created.value;
    const message = `${name} (${formatSize(sizeBytes)}) is in ${places.join(" and ")}`;
    run.succeed({ kind: "backup", severity: "info", message });
  };
  return { kind: "begun", operation: run.id, ended: execute() };
}

const failedEvent = (error: AppError) =>
  ({ kind: "backup-failed", severity: "error", message: `the backup failed: ${inOneLine(error)}` }) as const;

/**
 * Runs the backup that the timer triggers. It waits for k0s, because a node that was powered off catches up on a missed
 * backup at boot, before k0s responds.
 */
export async function runScheduled(ports: BackupPorts, signal: AbortSignal): Promise<Result<void, AppError>> {
  const { host, state } = ports;
  // Mark interrupted backups as failed here, because the daemon does so only when it starts and it may be disabled.
  for (const { id } of cutOff(state).filter(({ kind }) => kind === "backup")) {
    runOf(ports, id).fail("the machine or the program stopped in the middle");
  }
  // Remove leftover plaintext now, because the wait below may take an hour. If the removal fails, the backup retries it
  // and reports the error.
  await removeLeftovers(ports);
  const isReady = async () => state.operations.running() === undefined && (await whatIsMissing(host)) === undefined;
  const deadlineMs = host.clock.monotonicMs() + PATIENCE_MS;
  for (;;) {
    const isPastDeadline = host.clock.monotonicMs() >= deadlineMs;
    if (isPastDeadline || (await isReady())) {
      const plan = await planBackup(ports, { isScheduled: true });
      if (!plan.ok) return recordStartFailure(ports, plan.error);
      const started = beginBackup(ports, plan.value, { kind: "document" });
      if (started.kind === "begun") {
        await started.ended;
        const reason = state.operations.get(started.operation)?.failureReason;
        return reason === undefined ? ok(undefined) : fail("backup", reason);
      }
      if (isPastDeadline) return recordStartFailure(ports, { code: "busy", message: started.message });
    }
    await host.clock.sleep(POLL_INTERVAL_MS, signal);
    if (signal.aborted) return fail("stopped", "stopped before it began");
  }
}

function recordStartFailure({ host, state }: BackupPorts, error: AppError): Result<never, AppError> {
  const atMs = host.clock.nowMs();
  recordFailed(state, atMs, inOneLine(error));
  state.events.add({ atMs, ...failedEvent(error) });
  return { ok: false, error };
}
