/** Describes a volume after a run. The copies come from the repository's listing, so the status shows what a restore finds. */
import { formatSnapshotId } from "../../api/messages/volume-restore.ts";
import type { BackedUpVolume } from "../../api/volume-backup.ts";
import { type AppError, formatErrorOnOneLine } from "../../lib/core/app-error.ts";
import type { Result } from "../../lib/core/result.ts";
import { formatSize } from "../../lib/core/size.ts";
import type { CopyOutcome } from "./copy-source.ts";
import { type GoodCopy, type OrderedSnapshot, selectCompleteCopies, sourceTag } from "./model.ts";
import { selectLastLargeCopies } from "./retention.ts";
import type { BackupSource } from "./sources.ts";

export interface CopyAttempt extends BackupSource {
  readonly result: Result<CopyOutcome, AppError>;
}

function listWarnings(copies: readonly GoodCopy[]): readonly string[] {
  const [large, future] = [selectLastLargeCopies(copies).at(-1), copies.find(({ isFromFuture }) => isFromFuture)];
  return [
    large &&
      `it has shrunk from ${formatSize(large.sizeBytes)} to ${formatSize(copies[0]?.sizeBytes ?? 0)}, so snapshot ${formatSnapshotId(large)} of ${large.at} does not expire`,
    future &&
      `snapshot ${formatSnapshotId(future)} is dated ${future.at}, which is in the future; check the node's clock`,
  ].filter((warning) => warning !== undefined);
}

export function describeAttempt(
  { name, path, source, result }: CopyAttempt,
  snapshots: readonly OrderedSnapshot[],
  runTag: string,
): BackedUpVolume {
  const copies = selectCompleteCopies(snapshots.filter(({ tags }) => tags.includes(sourceTag(source))));
  const [copy] = copies;
  const good = copy && { snapshot: copy.id, at: copy.at, sizeBytes: copy.sizeBytes, consistency: copy.consistency };
  const warnings = source.isSafety ? [] : listWarnings(copies);
  const volume = { name, path, ...(good && { good }), ...(warnings.length > 0 && { warnings }) };
  if (!result.ok) return { ...volume, problem: formatErrorOnOneLine(result.error) };
  if (result.value.isEmpty) return { ...volume, isEmpty: true };
  if (copy?.tags.includes(runTag) !== true) return { ...volume, problem: "restic failed to tag the snapshot as good" };
  const { pausedMs, stagingProblem } = result.value;
  return { ...volume, pausedMs, ...(stagingProblem && { stagingProblem }) };
}
