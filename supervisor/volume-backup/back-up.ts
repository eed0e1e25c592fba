/** Backs up a node's volumes and named directories, records their copies, and deletes the expired ones. */
import type { BackedUpVolume } from "../../api/volume-backup.ts";
import { formatClaimName, parseVolumeDirectory } from "../../k0s/volumes/model.ts";
import { computeClusterId } from "../../lib/archive/cluster-id.ts";
import { type AppError, appError, fail, hasErrorCode } from "../../lib/core/app-error.ts";
import { err, ok, type Result } from "../../lib/core/result.ts";
import { formatSize } from "../../lib/core/size.ts";
import { forgetSnapshots, listSnapshots, pruneRepository } from "../../restic/calls.ts";
import { readVolumeRestoreRecord } from "../../state/volume-restore.ts";
import { computeMarginBytes } from "../backup/check-space.ts";
import { isRetentionPaused } from "../node/clock-problem.ts";
import { readClusterCa } from "../node/identity/cluster-ca.ts";
import { copySource } from "./copy-source.ts";
import { readFutureLimitMs } from "./future-limit.ts";
import { runGuarded } from "./guard.ts";
import {
  CHANGE_TAG,
  excludedTag,
  type GoodCopy,
  holdTag,
  type OrderedSnapshot,
  repositoryDirectoryName,
  selectGoodCopies,
  sourceTag,
  type VolumeTask,
} from "./model.ts";
import { buildOrderTags, orderSnapshots } from "./order.ts";
import { type DataOrigin, writeDataOrigin } from "./origin.ts";
import { type OwnRepository, prepareOwnRepository, removeStaleLocks } from "./own-repository.ts";
import { readVolumeBackupRecord, updateVolumeBackupRecord } from "./records.ts";
import { type CopyAttempt, describeAttempt } from "./report.ts";
import { selectEarlierEmptySnapshots, selectExpiredSnapshots } from "./retention.ts";
import { takeRunNumber } from "./sequence.ts";
import { isExcluded, resolveSourceSettings } from "./settings.ts";
import { type BackupSource, checkSourcePath, listBackupSources } from "./sources.ts";
import { recordStage } from "./stage-cleanup.ts";
import { createStageSpaceCheck } from "./stage-space.ts";
import { updateSuccession } from "./takeovers.ts";

/** A container that starts during a pause spoils the copy, which is likely soon after a boot or a rollout. */
const RETRY_DELAY_MS = 20_000;

interface Run {
  readonly tags: readonly string[];
  /** The good copies from before the run, newest first. */
  readonly earlier: readonly GoodCopy[];
  readonly origin: DataOrigin;
}

const runTagOf = ({ id }: VolumeTask): string => `run=${id.slice(-12)}`;

/** Returns a message for the event. A volume that fails does not keep the others from being copied. */
export async function backUpVolumes(task: VolumeTask): Promise<Result<string, AppError>> {
  const { host, state, location, copy } = task;
  const { sources: all, error } = await listBackupSources(host, task.document);
  const isSelected = ({ path }: Pick<BackupSource, "path">): boolean => copy?.paths.includes(path) ?? true;
  const isSafety = copy?.isSafety === true;
  const sources = all
    .filter((source) => isSelected(source) && !isExcluded(task.document, source.name))
    .map((each) => (isSafety ? { ...each, source: { ...each.source, isSafety } } : each));
  const absent = copy?.paths.find((wanted) => sources.every(({ path }) => path !== wanted));
  if (absent !== undefined)
    return error === undefined ? fail("unknown-volume", `${absent} is missing, or excluded from backups`) : err(error);
  if (sources.length === 0 && readVolumeBackupRecord(state, location).repository === undefined)
    return error === undefined ? ok("this node has no volumes to back up") : err(error);
  const own = await prepareOwnRepository(task);
  if (!own.ok) return own;
  const run = await startRun(task, own.value);
  const attempts = run.ok ? await copyAll(task, own.value, sources, run.value) : run;
  if (!attempts.ok) return attempts;
  const snapshots = await listInOrder(task, own.value);
  if (!snapshots.ok) return snapshots;
  const volumes = attempts.value.map((attempt) => describeAttempt(attempt, snapshots.value, runTagOf(task)));
  const { volumes: earlier = [], damage } = readVolumeBackupRecord(state, location);
  const isUnlisted = ({ name, path }: BackedUpVolume): boolean => error !== undefined && name !== path;
  const untouched = earlier.filter((volume) => (copy === undefined ? isUnlisted(volume) : !isSelected(volume)));
  const held = copy && [...copy.held, ...volumes.flatMap(({ good }) => good?.snapshot ?? [])];
  const change = isSafety ? { safetyCopies: volumes } : { volumes: [...untouched, ...volumes], ...(held && { held }) };
  updateVolumeBackupRecord(state, location, change);
  reportNewWarnings(task, earlier, volumes);
  // New snapshots reuse stored data, so in a damaged repository an older one may be the only one that is intact.
  if (damage !== undefined) return fail("damaged", `the new copies may be unusable: ${damage}`);
  const readable = await own.value.destination.checkNotArchived?.(`${repositoryDirectoryName(own.value.name)}/data`);
  if (readable?.ok === false) return readable;
  // Pruning can take long, and somebody is waiting for a copy. The next backup deletes what has expired.
  const pruned = copy ? ok(undefined) : await deleteExpired(task, own.value, attempts.value, snapshots.value);
  if (error !== undefined) return err(error);
  const [failed, ...others] = volumes.filter(({ problem }) => problem !== undefined);
  if (failed !== undefined) {
    const details = others.length === 0 ? [] : [`${others.length} more failed, see \`cctl volume list NODE\``];
    return fail("backup", `${failed.name}: ${failed.problem}`, { details });
  }
  if (!pruned.ok)
    return fail("backup-retention", "the volumes were copied, but deleting older copies failed", {
      cause: pruned.error,
    });
  const empty = volumes.filter(({ isEmpty }) => isEmpty).map(({ name }) => name);
  const skipped = empty.length === 0 ? "" : `; empty and not copied: ${empty.join(", ")}`;
  return ok(`copied ${volumes.length - empty.length} of ${volumes.length} volumes to ${location}${skipped}`);
}

async function listInOrder(
  { host }: VolumeTask,
  own: OwnRepository,
): Promise<Result<readonly OrderedSnapshot[], AppError>> {
  const snapshots = await listSnapshots(host, own.restic);
  return snapshots.ok ? ok(orderSnapshots(snapshots.value, await readFutureLimitMs(host))) : snapshots;
}

async function startRun(task: VolumeTask, own: OwnRepository): Promise<Result<Run, AppError>> {
  const existing = await listInOrder(task, own);
  if (!existing.ok) return existing;
  const authority = await readClusterCa(task.host, task.document.role);
  const clusterId = authority ? computeClusterId(authority) : undefined;
  const takenOver = await updateSuccession(task, own, clusterId);
  if (!takenOver.ok) return takenOver;
  // Somebody who moves the repositories may leave the files with their numbers behind.
  const restored = (readVolumeRestoreRecord(task.state.meta)?.items ?? []).map(({ snapshot }) => snapshot);
  const known = [takenOver.value, ...[existing.value[0], ...restored].map((each) => each?.sequence ?? 0)];
  const sequence = await takeRunNumber(own.destination, own.name, { clusterId, known });
  if (!sequence.ok) return sequence;
  const tags = [runTagOf(task), ...buildOrderTags(sequence.value, existing.value), ...listPurposeTags(task)];
  const earlier = selectGoodCopies(existing.value);
  tags.push(...listExclusionTags(task, earlier));
  const at = new Date(task.host.clock.nowMs()).toISOString();
  const origin = { by: "backup", clusterId, repository: own.name, sequence: sequence.value, at } as const;
  return ok({ tags: clusterId ? [...tags, `cluster=${clusterId}`] : tags, earlier, origin });
}

function listPurposeTags({ copy }: VolumeTask): readonly string[] {
  if (copy === undefined) return [];
  return copy.isSafety === true ? copy.held.map(holdTag) : [CHANGE_TAG];
}

function listExclusionTags({ document }: VolumeTask, earlier: readonly GoodCopy[]): readonly string[] {
  const claims = earlier.flatMap(({ source }) => parseVolumeDirectory(source.name) ?? []).map(formatClaimName);
  return [...new Set(claims)].filter((name) => isExcluded(document, name)).map(excludedTag);
}

/** A warning's numbers change from run to run, so only a volume with more warnings than before causes events. */
function reportNewWarnings(
  { host, state }: VolumeTask,
  earlier: readonly BackedUpVolume[],
  volumes: readonly BackedUpVolume[],
): void {
  const counts = new Map(earlier.map(({ path, warnings = [] }) => [path, warnings.length]));
  for (const { name, path, warnings = [] } of volumes) {
    if (warnings.length <= (counts.get(path) ?? 0)) continue;
    const message = `${name}: ${warnings.join("; ")}`;
    state.events.add({ atMs: host.clock.nowMs(), kind: "volume-backup", severity: "warning", message });
  }
}

async function copyAll(
  task: VolumeTask,
  own: OwnRepository,
  sources: readonly BackupSource[],
  run: Run,
): Promise<Result<readonly CopyAttempt[], AppError>> {
  const { host } = task;
  const attempts: CopyAttempt[] = [];
  for (const source of sources) {
    let result = await copyOne(task, own, source, run);
    if (!result.ok && result.error.code === "containerd") {
      await host.clock.sleep(RETRY_DELAY_MS, task.signal);
      result = await copyOne(task, own, source, run);
    }
    if (!result.ok && (task.signal.aborted || hasErrorCode(result.error, "unreachable", "locked", "wrong-key")))
      return result;
    if (result.ok && !result.value.isEmpty && !source.source.isSafety)
      await writeDataOrigin(host, source.path, run.origin);
    // A claim may be deleted while the run is in progress.
    const stat = await host.files.stat(source.path, { noFollow: true });
    const isDeleted = stat.ok && stat.value === null && source.source.kind === "volume";
    if (!isDeleted || (await listBackupSources(host, task.document)).error) attempts.push({ ...source, result });
  }
  return ok(attempts);
}

async function copyOne(
  task: VolumeTask,
  own: OwnRepository,
  { name, source, path }: BackupSource,
  { tags, earlier }: Run,
): Promise<CopyAttempt["result"]> {
  const { host, document } = task;
  const settings = resolveSourceSettings(task.settings, name);
  const unlocked = await removeStaleLocks(host, own);
  if (!unlocked.ok) return unlocked;
  const good = earlier.find((each) => each.tags.includes(sourceTag({ kind: source.kind, name: source.name })));
  const findShortage = await createStageSpaceCheck(host, document, path);
  if (!findShortage.ok) return findShortage;
  const request = {
    staging: { findShortage: findShortage.value, record: (exists: boolean) => recordStage(task, path, exists) },
    parent: settings.consistency === "paused" ? findPausedParent(good) : undefined,
    recordsEmpty: good === undefined && !source.isSafety,
    source,
    path,
    tags,
    hostname: task.baseline.hostname,
    ...settings,
    checkPath: () => checkSourcePath(host, document, path),
  };
  return runGuarded(
    host.clock,
    () => findSpaceShortage(task),
    (isFull) => copySource(host, { ...own.restic, signal: AbortSignal.any([isFull, task.signal]) }, request),
  );
}

/** Any snapshot but a good paused one may hold a file that then changed through mmap without getting new times. */
const findPausedParent = (good: GoodCopy | undefined): string | null =>
  good?.consistency === "paused" ? good.id : null;

/** A local destination may share its filesystem with applications or the datastore, so a copy must not fill it. */
async function findSpaceShortage({ host, location }: VolumeTask): Promise<AppError | undefined> {
  if (!location.startsWith("/")) return undefined;
  const space = await host.large.statFilesystem(location);
  if (!space.ok) return space.error;
  const marginBytes = computeMarginBytes(space.value.sizeBytes, {});
  if (space.value.availableBytes >= marginBytes) return undefined;
  return appError("backup-room", `no space is left in ${location}, where ${formatSize(marginBytes)} must stay free`, {
    hint: "free some space there, or lower backup.volumes.keep",
  });
}

/** The copies of a volume that is empty or gone are never deleted, because they may be all that is left of it. */
async function deleteExpired(
  task: VolumeTask,
  own: OwnRepository,
  attempts: readonly CopyAttempt[],
  snapshots: readonly OrderedSnapshot[],
): Promise<Result<void, AppError>> {
  const errors = attempts.flatMap(({ result }) => (result.ok ? [] : [result.error.code]));
  if (errors.includes("damaged") || (await isRetentionPaused(task))) return ok(undefined);
  const { held, rivals } = readVolumeBackupRecord(task.state, task.location);
  // The copies of a replaced machine may be all that its successor can be restored from.
  if (rivals?.replacedBy !== undefined) return ok(undefined);
  const policy = { keep: task.settings.keep, runTag: runTagOf(task), nowMs: task.host.clock.nowMs(), held };
  const expired = attempts.flatMap(({ source, result }) => {
    if (result.ok && result.value.isEmpty) return selectEarlierEmptySnapshots(snapshots, source, policy.runTag);
    const isGone = !result.ok && hasErrorCode(result.error, "backup-folder", "not-mounted");
    return isGone ? [] : selectExpiredSnapshots(snapshots, source, policy);
  });
  const unlocked = await removeStaleLocks(task.host, own);
  if (!unlocked.ok) return unlocked;
  const isFull = errors.includes("backup-room");
  if (expired.length === 0 && !isFull) return ok(undefined);
  const forgotten = expired.length > 0 ? await forgetSnapshots(task.host, own.restic, expired) : ok(undefined);
  return forgotten.ok ? pruneRepository(task.host, own.restic, { mayRepack: !isFull }) : forgotten;
}
