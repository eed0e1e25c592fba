/**
 * Copies a volume as of one point in time. A busy volume is staged locally during the pause, and uploaded afterwards. A
 * direct copy uploads the last changes during the pause, which needs no space and does not read unchanged files.
 */
import { listDirectoryUsers } from "../../k0s/pods/directory-users.ts";
import { type PauseOutcome, withPodsPaused } from "../../k0s/pods/pause.ts";
import { type MarkWrittenFiles, trackWrittenFiles } from "../../k0s/pods/recent-writes.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { createSnapshot } from "../../restic/calls.ts";
import type { ResticBackupRequest, ResticBackupSummary, ResticRepository } from "../../restic/model.ts";
import { runGuarded } from "./guard.ts";
import { type CopyConsistency, toStagePath } from "./model.ts";
import type { FindStageShortage } from "./stage-space.ts";
import { fillStage, measureChangedBytes, removeStages } from "./stage.ts";

export interface StagingPorts {
  readonly findShortage: FindStageShortage;
  /** Called before the stage is created, and after it was removed. */
  readonly record: (exists: boolean) => void;
}

export interface PausedCopyOptions {
  readonly maxPauseMs: number;
  readonly usedBytes: number;
  readonly staging: StagingPorts;
}

export interface CopiedSnapshot extends PauseOutcome<ResticBackupSummary> {
  /** Why the pods had to wait for the upload. */
  readonly stagingProblem?: string;
}

type Copied = Promise<Result<CopiedSnapshot, AppError>>;

const MIB = 1024 * 1024;
/** After this time, `trackWrittenFiles` no longer takes its own marks for writes. */
const MARKS_SETTLE_MS = 2500;
const RECENT_MS = 10 * 60_000;
/** If a quiet volume's direct copy takes longer than this, the volume is staged after all. */
const QUIET_PAUSE_MS = 5000;
/** Missed probes add up until one succeeds, so pods run for more than the default probe period between two pauses. */
const PROBE_RECOVERY_MS = 15_000;
const PAUSE_TIMEOUT_HINT =
  "raise backup.volumes.maxPauseSeconds, back up at a quieter time, or set backup.volumes.consistency: live";

/** Running applications delete files all the time, but a file that vanishes during a pause shows that something still writes. */
export async function createCompleteSnapshot(
  host: Host,
  repository: ResticRepository,
  request: ResticBackupRequest,
  consistency: CopyConsistency,
): Promise<Result<ResticBackupSummary, AppError>> {
  const created = await createSnapshot(host, repository, request);
  if (!created.ok) return created;
  const missed = created.value.skipped.find(({ hasVanished }) => consistency === "paused" || !hasVanished);
  if (missed === undefined) return created;
  return fail("unreadable", `the copy is incomplete: failed to read ${missed.path}: ${missed.reason}`);
}

/** Staging writes and reads the whole volume again, which is not worth it for a thousandth of its size. */
const isQuiet = (changedBytes: number, usedBytes: number): boolean =>
  changedBytes <= Math.min(Math.max(MIB, usedBytes / 1000), 32 * MIB);

export async function copyPaused(
  host: Host,
  repository: ResticRepository,
  request: ResticBackupRequest,
  options: PausedCopyOptions,
): Copied {
  const { maxPauseMs, usedBytes, staging } = options;
  const users = await listDirectoryUsers(host, request.path);
  if (!users.ok) return users;
  const copyInPause = (timeoutMs: number): Copied => copyDirectly(host, repository, request, timeoutMs, maxPauseMs);
  if (!users.value.some(({ canWrite }) => canWrite)) return copyInPause(maxPauseMs);

  const fallBack = async ({ message }: AppError): Copied => {
    const copied = await copyInPause(maxPauseMs);
    if (copied.ok) return ok({ ...copied.value, stagingProblem: message });
    const { error } = copied;
    return error.code === "timeout" ? err({ ...error, message: `${error.message} (not staged: ${message})` }) : copied;
  };
  const shortage = await staging.findShortage(usedBytes);
  if (shortage !== undefined) return fallBack(shortage);
  const changed = await measureChangedBytes(host, request, host.clock.nowMs() - RECENT_MS, repository.signal);
  if (changed.ok && isQuiet(changed.value, usedBytes)) {
    const copied = await copyInPause(Math.min(maxPauseMs, QUIET_PAUSE_MS));
    if (copied.ok || copied.error.code !== "timeout") return copied;
    await host.clock.sleep(PROBE_RECOVERY_MS, repository.signal);
  }
  const staged = changed.ok ? await copyThroughStage(host, repository, request, options) : changed;
  if (staged.ok) return staged;
  if (staged.error.code === "exec") await host.clock.sleep(PROBE_RECOVERY_MS, repository.signal);
  if (repository.signal?.aborted === true) return fail("stopped", "the copy was stopped");
  return staged.error.code === "exec" ? fallBack(staged.error) : staged;
}

/** `error.code` is `exec` if the stage is the cause, so that a direct copy may still succeed. */
async function copyThroughStage(
  host: Host,
  repository: ResticRepository,
  request: ResticBackupRequest,
  { maxPauseMs, staging }: PausedCopyOptions,
): Copied {
  const { path } = request;
  staging.record(true);
  const copied = await runGuarded(
    host.clock,
    () => staging.findShortage(0),
    async (isFull): Copied => {
      const signal = AbortSignal.any([isFull, repository.signal ?? isFull]);
      const filled = await fillStage(host, { path, maxPauseMs }, signal);
      if (!filled.ok)
        return filled.error.code === "timeout"
          ? fail("exec", "the local copy did not finish within the pause")
          : filled;
      // Each stage has new inodes, whose numbers and times could match those of another file in an earlier one.
      const fromStage = { ...request, path: toStagePath(path), parent: null };
      const created = await createCompleteSnapshot(host, { ...repository, signal }, fromStage, "paused");
      return created.ok ? ok({ value: created.value, pausedMs: filled.value.pausedMs }) : created;
    },
  );
  // After a failure, the record makes the unit try again.
  if ((await removeStages(host, path)).ok) staging.record(false);
  return copied;
}

async function copyDirectly(
  host: Host,
  repository: ResticRepository,
  request: ResticBackupRequest,
  timeoutMs: number,
  longPassMs: number,
): Copied {
  const startedMs = host.clock.monotonicMs();
  let prepared = await copyBeforePause(host, repository, request);
  // Much may have changed during a long pass, so a second one keeps that out of the pause.
  if (prepared.ok && host.clock.monotonicMs() - startedMs > longPassMs) {
    const marked = await prepared.value.markWritten();
    await host.clock.sleep(MARKS_SETTLE_MS, repository.signal);
    prepared = marked.ok
      ? await copyBeforePause(host, repository, { ...request, parent: prepared.value.parent })
      : marked;
  }
  if (!prepared.ok) return prepared;
  const { parent, markWritten } = prepared.value;
  const paused = await withPodsPaused(host, { directory: request.path, timeoutMs }, async (pauseEnded) => {
    const signal = AbortSignal.any([pauseEnded, repository.signal ?? pauseEnded]);
    const marked = await markWritten(signal);
    return marked.ok
      ? createCompleteSnapshot(host, { ...repository, signal }, { ...request, parent }, "paused")
      : marked;
  });
  const marked = await markWritten();
  if (!paused.ok) return paused.error.code === "timeout" ? err({ ...paused.error, hint: PAUSE_TIMEOUT_HINT }) : paused;
  return marked.ok ? paused : marked;
}

/** Transfers the bulk of the data while the pods run. Files that this pass misses are read during the pause. */
async function copyBeforePause(
  host: Host,
  repository: ResticRepository,
  request: ResticBackupRequest,
): Promise<Result<{ readonly parent: string; readonly markWritten: MarkWrittenFiles }, AppError>> {
  const tracked = await trackWrittenFiles(host, request.path);
  if (!tracked.ok) return tracked;
  const created = await createSnapshot(host, repository, request);
  return created.ok ? ok({ parent: created.value.id, markWritten: tracked.value }) : created;
}
