/** Copies one volume or directory. Its snapshot is tagged as good last, so no interruption leaves a false promise. */
import type { AppError } from "../../lib/core/app-error.ts";
import type { Host } from "../../lib/core/ports.ts";
import { ok, type Result } from "../../lib/core/result.ts";
import { tagSnapshot } from "../../restic/calls.ts";
import type { ResticBackupRequest, ResticRepository } from "../../restic/model.ts";
import { type CopiedSnapshot, copyPaused, createCompleteSnapshot, type StagingPorts } from "./copy-paused.ts";
import { measureDiskUse } from "./measure.ts";
import { type CopyConsistency, type CopySource, diskUseTags, EMPTY_TAG, goodCopyTags, sourceTag } from "./model.ts";
import { hasFiles } from "./sources.ts";

export interface CopyRequest extends Pick<ResticBackupRequest, "path" | "hostname" | "parent" | "excludeFiles"> {
  readonly source: CopySource;
  readonly consistency: CopyConsistency;
  readonly maxPauseMs: number;
  readonly staging: StagingPorts;
  readonly tags?: readonly string[];
  /** If true, a source without files gets a snapshot with `EMPTY_TAG`. */
  readonly recordsEmpty?: boolean;
  /** Runs before and after the copy, which counts only if both succeed. */
  readonly checkPath?: () => Promise<Result<void, AppError>>;
}

export interface CopyOutcome extends Omit<CopiedSnapshot, "value"> {
  /** True if there were no files, so the earlier copies are still the latest. */
  readonly isEmpty: boolean;
}

export async function copySource(
  host: Host,
  repository: ResticRepository,
  {
    source,
    consistency,
    maxPauseMs,
    staging,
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
  const copied = needsPause
    ? await copyPaused(host, repository, request, { maxPauseMs, usedBytes: use.value.usedBytes, staging })
    : live;
  if (!copied.ok) return copied;
  const { value: snapshot, ...pause } = copied.value;
  const isEmpty = snapshot.files === 0;
  if (isEmpty && !recordsEmpty) return ok({ isEmpty: true, ...pause });
  const rechecked = await checkPath();
  if (!rechecked.ok) return rechecked;
  const tagged = await tagSnapshot(
    host,
    repository,
    snapshot.id,
    isEmpty ? [EMPTY_TAG] : [...goodCopyTags(consistency, snapshot.sizeBytes), ...diskUseTags(use.value)],
  );
  return tagged.ok ? ok({ isEmpty, ...pause }) : tagged;
}

async function copyLive(
  host: Host,
  repository: ResticRepository,
  request: ResticBackupRequest,
): Promise<Result<CopiedSnapshot, AppError>> {
  const created = await createCompleteSnapshot(host, repository, request, "live");
  return created.ok ? ok({ value: created.value, pausedMs: 0 }) : created;
}
