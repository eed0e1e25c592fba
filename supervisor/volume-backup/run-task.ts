/**
 * Runs a backup, a copy or a check of the volumes. A task may take hours, so it is not an operation: it blocks none, and gives way
 * to those that stop the node or replace its data.
 */
import type { Operation, OperationKind } from "../../api/records.ts";
import { type AppError, appError, fail, formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { pollUntil } from "../../lib/wait/poll.ts";
import type { NodeStateStore } from "../../state/open.ts";
import { takeVolumeTask, type VolumeTaskRequest } from "../backup/volume-requests.ts";
import { createCurrentDocumentReader } from "../node/document/current-document.ts";
import { findBackupFence } from "../node/lifecycle/fence-file.ts";
import { backUpVolumes } from "./back-up.ts";
import { volumeDestinationLocation } from "./destination.ts";
import { runGuarded } from "./guard.ts";
import {
  RESTIC_WORK_DIRECTORY,
  VOLUMES_NOT_SCHEDULED,
  type VolumeTaskDependencies,
  type VolumeTaskPlan,
} from "./model.ts";
import { checkOwnRepository } from "./own-repository.ts";
import { readVolumeBackupRecord, updateVolumeBackupRecord } from "./records.ts";
import { removeLeftStages } from "./stage-cleanup.ts";

const CONFLICTING_KINDS: readonly OperationKind[] = [
  "bootstrap",
  "restore",
  "volume-restore",
  "reset",
  "reboot",
  "shutdown",
  "upgrade",
];
const CONFLICT_WAIT = { intervalMs: 5000, timeoutMs: 60 * 60_000 } as const;

export function findConflictingOperation(state: NodeStateStore): Operation | undefined {
  const running = state.operations.running();
  return running !== undefined && CONFLICTING_KINDS.includes(running.kind) ? running : undefined;
}

export function planVolumeTask(state: NodeStateStore): Result<VolumeTaskPlan, AppError> {
  const [baseline, document] = [state.baseline.get(), createCurrentDocumentReader(state)()?.document];
  if (baseline === undefined || document === undefined)
    return fail("not-in-service", "this node is not in a cluster yet");
  const [{ backup }, location] = [document, volumeDestinationLocation(document)];
  if (backup?.volumes === undefined || location === undefined) return VOLUMES_NOT_SCHEDULED;
  const settings = { ...backup.volumes, keep: backup.volumes.keep ?? backup.keep };
  return ok({ baseline, document, location, settings });
}

/** Runs tasks until no request is left, and returns the last failure. */
export async function runRequestedVolumeTasks(ports: VolumeTaskDependencies): Promise<Result<void, AppError>> {
  let outcome = await removeLeftStages(ports);
  while (!ports.signal.aborted) {
    const request = await takeVolumeTask(ports.host);
    if (!request.ok) return request;
    if (request.value === undefined) break;
    const result = await runVolumeTask(ports, request.value);
    if (!result.ok && result.error.code !== "stopped") outcome = result;
  }
  return outcome;
}

/** Runs a task and records its outcome. One that was stopped has no outcome, so a backup stays due. */
export async function runVolumeTask(
  ports: VolumeTaskDependencies,
  { task, id, copy }: VolumeTaskRequest,
): Promise<Result<string, AppError>> {
  const { host, state, signal } = ports;
  const findObstacle = async (): Promise<AppError | undefined> => {
    const kind = findConflictingOperation(state)?.kind;
    if (kind !== undefined) return appError("stopped", `the node's ${kind} takes precedence`);
    return signal.aborted ? appError("stopped", "its service was stopped") : undefined;
  };
  await pollUntil(host.clock, { ...CONFLICT_WAIT, signal }, findObstacle, (found) => found === undefined);
  const plan = planVolumeTask(state);
  if (!plan.ok) return plan;
  const at = new Date(host.clock.nowMs()).toISOString();
  if (task === "backup") updateVolumeBackupRecord(state, plan.value.location, { unfinishedSince: at });
  await removeCheckCaches(ports);
  const run = task === "check" ? checkOwnRepository : backUpVolumes;
  // A controller may also be fenced in the middle of a run, because both happen soon after a boot.
  const findStop = async () => (await findObstacle()) ?? (task === "check" ? undefined : findBackupFence(ports));
  const result = await runGuarded(host.clock, findStop, (stop) =>
    run({ ...ports, ...plan.value, id, copy, signal: stop }),
  );
  const [atMs, kind] = [host.clock.nowMs(), `volume-${task}`];
  const text = result.ok ? result.value : formatErrorOnOneLine(result.error);
  if (!result.ok && result.error.code === "stopped") {
    state.events.add({ atMs, kind, severity: "warning", message: `the volume ${task} was interrupted: ${text}` });
    return result;
  }
  const outcome = { id, at, ...(!result.ok && { problem: text }) };
  const record = readVolumeBackupRecord(state, plan.value.location);
  const volumes = (copy?.isSafety === true ? record.safetyCopies : record.volumes) ?? [];
  const records = {
    backup: { lastBackup: outcome, unfinishedSince: undefined },
    check: { lastCheck: outcome },
    copy: { lastCopy: { ...outcome, volumes: volumes.filter(({ path }) => result.ok && copy?.paths.includes(path)) } },
  };
  updateVolumeBackupRecord(state, plan.value.location, records[task]);
  state.events.add(
    result.ok
      ? { atMs, kind, severity: "info", message: text }
      : { atMs, kind: `${kind}-failed`, severity: "error", message: `the volume ${task} failed: ${text}` },
  );
  return result;
}

/** A killed `restic check` leaves its temporary cache behind. Where that is depends on restic's version. */
async function removeCheckCaches({
  host,
  workDirectory = RESTIC_WORK_DIRECTORY,
}: VolumeTaskDependencies): Promise<void> {
  for (const directory of [`${workDirectory}/tmp`, `${workDirectory}/cache`]) {
    const names = await host.files.list(directory);
    for (const name of names.ok ? names.value : [])
      if (name.startsWith("restic-check-cache-")) await host.files.remove(`${directory}/${name}`, { recursive: true });
  }
}
