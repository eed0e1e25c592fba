/** Copies one volume or directory. Its snapshot is tagged as good last, so no interruption leaves a false promise. */
import { type PauseOutcome, withPodsPaused } from "../../k0s/pods/pause.ts";
import { type MarkWrittenFiles, trackWrittenFiles } from "../../k0s/pods/recent-writes.ts";
import { type AppError, fail } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { createSnapshot, tagSnapshot } from "../../restic/calls.ts";
import type { ResticBackupRequest, ResticBackupSummary, ResticRepository } from "../../restic/model.ts";
import { measureDiskUse } from "./measure.ts";
import { type CopyConsistency, type CopySource, diskUseTags, EMPTY_TAG, goodCopyTags, sourceTag } from "./model.ts";
import { hasFiles } from "./sources.ts";

export interface CopyRequest extends Pick<ResticBackupRequest, "path" | "hostname" | "parent" | "excludeFiles"> {
  readonly source: CopySource;
  readonly consistency: CopyConsistency;
  readonly maxPauseMs: number;
  readonly tags?: readonly string[];
  /** If true, a source without files gets a snapshot with `EMPTY_TAG`. */
  readonly recordsEmpty?: boolean;
  /** Runs before and after the copy, which counts only if both succeed. */
  readonly checkPath?: () => Promise<Result<void, AppError>>;
}

export interface CopyOutcome {
  /** True if there were no files, so the earlier copies are still the latest. */
  readonly isEmpty: boolean;
  readonly pausedMs: number;
}

type Copied = Promise<Result<PauseOutcome<ResticBackupSummary>, AppError>>;

/** After this time, `trackWrittenFiles` no longer takes its own marks for writes. */
const MARKS_SETTLE_MS = 2500;
const PAUSE_TIMEOUT_HINT =
  "raise backup.volumes.maxPauseSeconds, back up at a quieter time, or set backup.volumes.consistency: live";

export async function copySource(
  host: Host,
  repository: ResticRepository,
  {
    source,
    consistency,
    maxPauseMs,
    tags = [],
    recordsEmpty = false,
    checkPath = async () => ok(undefined),
    ...what
  }: CopyRequest,
): Promise<Result<CopyOutcome, AppError>> {
  const checked = await checkPath();
  const hasData = checked.ok ? await hasFiles(host, what.path) : checked;
  if (!hasData.ok) return hasData;
  if (!hasData.value && !recordsEmpty) return ok({ isEmpty: true, pausedMs: 0 });
  const use = await measureDiskUse(host, what.path);
  if (!use.ok) return use;
  const request = { ...what, tags: [sourceTag(source), ...tags] };
  // An empty source needs no pause, unless it gets its first file during the copy.
  const live = consistency === "live" || !hasData.value ? await copyLive(host, repository, request) : undefined;
  const needsPause = live === undefined || (consistency === "paused" && live.ok && live.value.value.files > 0);
  const copied = needsPause ? await copyPaused(host, repository, request, maxPauseMs) : live;
  if (!copied.ok) return copied;
  const { value: snapshot, pausedMs } = copied.value;
  const isEmpty = snapshot.files === 0;
  if (isEmpty && !recordsEmpty) return ok({ isEmpty: true, pausedMs });
  const rechecked = await checkPath();
  if (!rechecked.ok) return rechecked;
  const tagged = await tagSnapshot(
    host,
    repository,
    snapshot.id,
    isEmpty ? [EMPTY_TAG] : [...goodCopyTags(consistency, snapshot.sizeBytes), ...diskUseTags(use.value)],
  );
  return tagged.ok ? ok({ isEmpty, pausedMs }) : tagged;
}

/** Running applications delete files all the time, but a file that vanishes during a pause shows that something still writes. */
async function createCompleteSnapshot(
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

async function copyLive(host: Host, repository: ResticRepository, request: ResticBackupRequest): Copied {
  const created = await createCompleteSnapshot(host, repository, request, "live");
  return created.ok ? ok({ value: created.value, pausedMs: 0 }) : created;
}

async function copyPaused(
  host: Host,
  repository: ResticRepository,
  request: ResticBackupRequest,
  timeoutMs: number,
): Copied {
  const startedMs = host.clock.monotonicMs();
  let prepared = await copyBeforePause(host, repository, request);
  // Much may have changed during a long pass, so a second one keeps that out of the pause.
  if (prepared.ok && host.clock.monotonicMs() - startedMs > timeoutMs) {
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
